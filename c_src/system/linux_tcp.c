/* linux_tcp.c: tcp_bytes.h on Linux. */
#include "system/tcp_bytes.h"

#include <asm/socket.h>
#include <linux/sock_diag.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

struct tcp_bytes tcp_bytes(int fd)
{
    struct tcp_info info = {0};
    socklen_t n = sizeof(info);
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &n) != 0)
        return (struct tcp_bytes){0};
    return (struct tcp_bytes){info.tcpi_bytes_received, info.tcpi_bytes_acked, info.tcpi_rtt};
}

/* qemu-user gives only the first four bytes of the answer. */
__attribute__((weak)) uint64_t tcp_silent_us(int fd)
{
    struct tcp_info info = {0};
    socklen_t n = sizeof(info);
    bool known = getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &n) == 0 && n > sizeof(int);
    return known ? (uint64_t)info.tcpi_last_data_recv * 1000 : UINT64_MAX;
}

size_t tcp_unread_bytes(int fd)
{
    int n = 0;
    return ioctl(fd, FIONREAD, &n) == 0 && n > 0 ? (size_t)n : 0;
}

size_t tcp_send_room(int fd)
{
    uint32_t memory[SK_MEMINFO_VARS] = {0};
    socklen_t n = sizeof(memory);
    if (getsockopt(fd, SOL_SOCKET, SO_MEMINFO, memory, &n) != 0 || n <= SK_MEMINFO_WMEM_QUEUED * sizeof(*memory))
        return 0;
    uint32_t all = memory[SK_MEMINFO_SNDBUF], used = memory[SK_MEMINFO_WMEM_QUEUED];
    return all > used ? all - used : 0;
}

/* The kernel's tries are at least 200 ms apart, and that time doubles. */
enum tcp_delivery tcp_delivery(int fd)
{
    enum { TRIES = 4, UNANSWERED_MS = 3000 };
    struct tcp_info info = {0};
    socklen_t n = sizeof(info);
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &n) != 0 || (!info.tcpi_unacked && !info.tcpi_notsent_bytes))
        return TCP_DELIVERED;
    bool has_tried = info.tcpi_retransmits >= TRIES || info.tcpi_probes >= TRIES;
    return has_tried && info.tcpi_last_ack_recv >= UNANSWERED_MS ? TCP_STALLED : TCP_UNDER_WAY;
}
