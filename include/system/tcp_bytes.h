/*
 * tcp_bytes.h: what the kernel counts of a TCP connection. Apart, because the header that knows the counters
 * (linux/tcp.h) and the one that uv.h includes (netinet/tcp.h) exclude each other.
 */
#ifndef BEAMGATE_TCP_BYTES_H
#define BEAMGATE_TCP_BYTES_H

#include <stddef.h>
#include <stdint.h>

/* Bytes received on fd, and bytes sent that the other side has acknowledged; 0 where the kernel does not say. The
 * portable form also counts bytes that are on their way. */
struct tcp_bytes {
    uint64_t received;
    uint64_t acknowledged;
    uint32_t rtt_us; /* how long a round trip to the other side takes, as the kernel smooths it */
};
struct tcp_bytes tcp_bytes(int fd);

/* Microseconds since data last came in on fd; UINT64_MAX where the kernel does not say. Weak: a test that lets time
 * pass has one of its own. */
uint64_t tcp_silent_us(int fd);

/* Bytes that have arrived on fd and wait to be read; 0 where the kernel does not say. */
size_t tcp_unread_bytes(int fd);

/* Returns about how many bytes a send() on fd would take now; 0 where the kernel does not say. */
size_t tcp_send_room(int fd);

/* What has become of the bytes that were written to fd. TCP_STALLED means that the other side's kernel has answered
 * nothing for about three seconds; a peer that merely does not read is TCP_UNDER_WAY. Where the kernel does not say,
 * all is TCP_DELIVERED. */
enum tcp_delivery { TCP_DELIVERED, TCP_UNDER_WAY, TCP_STALLED };
enum tcp_delivery tcp_delivery(int fd);

#endif
