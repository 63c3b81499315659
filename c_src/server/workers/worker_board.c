/* worker_board.c: the messages between the parent and a worker. Long texts travel as files in memory, so that neither
 * side ever waits for the other. */
#include "worker_board.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "system/system.h"
#include "system/workers.h"

union one_descriptor {
    struct cmsghdr header;
    char room[CMSG_SPACE(sizeof(int))];
};

bool worker_send(int channel, enum worker_message message, int fd)
{
    char byte = (char)message;
    struct iovec part = {&byte, 1};
    union one_descriptor control;
    struct msghdr m = {.msg_iov = &part, .msg_iovlen = 1};
    if (fd >= 0) {
        memset(&control, 0, sizeof(control));
        m.msg_control = &control;
        m.msg_controllen = sizeof(control);
        control.header.cmsg_len = CMSG_LEN(sizeof(int));
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        memcpy(control.room + CMSG_LEN(0), &fd, sizeof(int));
    }
    return sendmsg(channel, &m, MSG_DONTWAIT | MSG_NOSIGNAL) == 1;
}

int worker_text_file(struct slice text)
{
    int fd = system_memory_file("beamgate-text");
    if (fd < 0 || text.len == 0 || write(fd, text.ptr, text.len) == (ssize_t)text.len)
        return fd;
    close(fd);
    return -1;
}

bool worker_send_text(int channel, enum worker_message message, struct slice text)
{
    int fd = worker_text_file(text);
    if (fd < 0)
        return false;
    bool sent = worker_send(channel, message, fd);
    close(fd);
    return sent;
}

int worker_receive(int channel, int *fd)
{
    unsigned char byte = 0;
    struct iovec part = {&byte, 1};
    union one_descriptor control;
    struct msghdr m = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof(control)};
    *fd = -1;
    ssize_t n = system_receive(channel, &m);
    if (n < 0 && errno == ECONNRESET) /* The other side left messages unread; what it has sent is still there. */
        n = system_receive(channel, &m);
    if (n <= 0)
        return n < 0 && (errno == EAGAIN || errno == EINTR) ? BG_EMORE : BG_EGONE;
    if (m.msg_controllen >= CMSG_LEN(sizeof(int)) && control.header.cmsg_type == SCM_RIGHTS)
        memcpy(fd, control.room + CMSG_LEN(0), sizeof(int));
    return byte;
}

bool worker_read_text(int fd, struct buf *out)
{
    struct stat st;
    if (fstat(fd, &st) != 0)
        return false;
    if (st.st_size == 0)
        return true;
    uint8_t *room = buf_reserve(out, (size_t)st.st_size);
    if (!room || pread(fd, room, (size_t)st.st_size, 0) != st.st_size)
        return false;
    out->len += (size_t)st.st_size;
    return true;
}
