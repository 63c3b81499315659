/* tls_memory.h: lets OpenSSL keep the sessions of HTTP/2 connections in the side heap (side_heap.h). */
#ifndef BEAMGATE_TLS_MEMORY_H
#define BEAMGATE_TLS_MEMORY_H

#include <stdbool.h>

/* Starts the side heap, and gives OpenSSL its allocator. This has an effect only before OpenSSL's first use. */
void tls_memory_start(void);
/* Says whether what OpenSSL allocates in this thread from now on belongs into the side heap. */
void tls_memory_set_aside(bool aside);

#endif
