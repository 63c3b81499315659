/* stand_in.c: the counters of macos.c on Linux, for SYSTEM=posix. It tells no more than macOS does. */
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "system/tcp_bytes.h"

struct tcp_bytes tcp_bytes(int fd)
{
    struct tcp_info info = {0};
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof(info)}) != 0)
        return (struct tcp_bytes){0};
    return (struct tcp_bytes){info.tcpi_bytes_received, info.tcpi_bytes_sent - info.tcpi_bytes_retrans, info.tcpi_rtt};
}
