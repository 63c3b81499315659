/* macos.c: what only macOS runs. On Linux, stand_in.c and linux_peer.c take its place beside the portable forms. */
#include "macos.h"

#ifdef __APPLE__
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ucred.h>
#include <sys/un.h>
#include <unistd.h>

#include "system/system.h"
#include "system/tcp_bytes.h"

/* The empty statement keeps the compiler from dropping the store. */
void macos_explicit_bzero(void *p, size_t n)
{
    memset(p, 0, n);
    __asm__ volatile("" : : "r"(p) : "memory");
}

void *macos_memrchr(const void *p, int c, size_t n)
{
    for (const unsigned char *bytes = p; n > 0; n--)
        if (bytes[n - 1] == (unsigned char)c)
            return (void *)(bytes + n - 1);
    return NULL;
}

bool system_peer(int fd, uid_t *uid, gid_t *gid)
{
    return getpeereid(fd, uid, gid) == 0;
}

bool system_peer_has_group(int fd, gid_t group)
{
    struct xucred peer = {0};
    if (getsockopt(fd, SOL_LOCAL, LOCAL_PEERCRED, &peer, &(socklen_t){sizeof(peer)}) != 0)
        return false;
    for (int i = 0; i < peer.cr_ngroups; i++)
        if (peer.cr_groups[i] == group)
            return true;
    return false;
}

/* macOS counts sent bytes instead of acknowledged ones. They too grow only while the other side reads. */
struct tcp_bytes tcp_bytes(int fd)
{
    struct tcp_connection_info info = {0};
    if (getsockopt(fd, IPPROTO_TCP, TCP_CONNECTION_INFO, &info, &(socklen_t){sizeof(info)}) != 0)
        return (struct tcp_bytes){0};
    return (struct tcp_bytes){info.tcpi_rxbytes, info.tcpi_txbytes - info.tcpi_txretransmitbytes,
                              info.tcpi_srtt * 1000};
}
#endif
