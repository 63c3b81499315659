/* macos.h: what Apple's C library has under other names. On macOS the Makefile puts it before each source. */
#ifndef BEAMGATE_SYSTEM_MACOS_H
#define BEAMGATE_SYSTEM_MACOS_H

#include <stddef.h>

void macos_explicit_bzero(void *p, size_t n);
void *macos_memrchr(const void *p, int c, size_t n);

#ifdef __APPLE__
#include <string.h>
#include <xlocale.h>

#define explicit_bzero macos_explicit_bzero
#define memrchr macos_memrchr
#define st_ctim st_ctimespec
#define st_mtim st_mtimespec
#define TCP_KEEPIDLE TCP_KEEPALIVE
#endif

#endif
