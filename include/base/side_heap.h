/*
 * side_heap.h: a second heap, for the memory of HTTP/2 connections. A browser opens one beside its WebSocket, and ends
 * it long before. In one heap their blocks would alternate, and the socket would keep the other's half of each page.
 *
 * All functions may be called from any thread. Those that take a block also take one of malloc().
 */
#ifndef BEAMGATE_SIDE_HEAP_H
#define BEAMGATE_SIDE_HEAP_H

#include <stdbool.h>
#include <stddef.h>

enum { SIDE_HEAP_BLOCK_MAX = 17 * 1024 };

/* Reserves the addresses, before there are other threads. Returns false under a sanitizer, and where the system cannot
 * give pages back. Without this, beyond SIDE_HEAP_BLOCK_MAX and when the heap is full, blocks come from malloc(). */
bool side_heap_start(void);

/* As malloc(). A page of the block takes no memory until it is touched, unless it has been used before. */
void *side_heap_alloc(size_t size);
/* As realloc(). A block of malloc() stays one, and NULL becomes a block of this heap. size is not 0. */
void *side_heap_realloc(void *block, size_t size);
/* As free(). */
void side_heap_free(void *block);

/* Returns the block's pages that hold only zeros to the system. The block reads as before. NULL is allowed. */
void side_heap_drop_zero_pages(void *block);
/* Returns 64 KiB of free pages to the system. Returns false if there were none. */
bool side_heap_trim_step(void);
/* Returns the bytes of all blocks. */
size_t side_heap_used_bytes(void);

#endif
