/* linux_peer.c: who is at the other end of a local socket. POSIX cannot tell, so SYSTEM=posix has this file too. */
#define _GNU_SOURCE 1 /* struct ucred */
#include "system/system.h"

bool system_peer(int fd, uid_t *uid, gid_t *gid)
{
    struct ucred peer;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof(peer)}) != 0)
        return false;
    *uid = peer.uid;
    *gid = peer.gid;
    return true;
}

bool system_peer_has_group(int fd, gid_t group)
{
    enum { GROUPS_MAX = 1024 };
    gid_t groups[GROUPS_MAX];
    socklen_t size = sizeof(groups);
    if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, groups, &size) != 0)
        return false;
    for (size_t i = 0; i < size / sizeof(gid_t); i++)
        if (groups[i] == group)
            return true;
    return false;
}
