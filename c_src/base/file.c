/* file.c: reads a whole file of bounded size into memory. */
#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

enum { CHUNK = 4096, PIPE_TIMEOUT_MS = 2000 };

/* A pipe, such as --cookie-file <(...), gets a timeout because a reload reads on the loop. */
static ssize_t read_some(int fd, void *to, size_t size)
{
    struct pollfd in = {.fd = fd, .events = POLLIN};
    if (poll(&in, 1, PIPE_TIMEOUT_MS) != 0)
        return read(fd, to, size);
    errno = ETIMEDOUT;
    return -1;
}

static int read_all(int fd, size_t max, struct buf *out, struct stat *st, struct err *e)
{
    ssize_t n = fstat(fd, st) == 0 ? 1 : -1;
    /* One allocation holds the whole file, so that no reallocation leaves a copy of a secret behind. */
    size_t room = (n > 0 && (size_t)st->st_size <= max ? (size_t)st->st_size : 0) + CHUNK;
    for (; n > 0 && out->len <= max; room = out->len < out->cap ? 1 : CHUNK) {
        uint8_t *to = buf_reserve(out, room);
        if (!to)
            return err_set(e, BG_ENOMEM, 0, "%s", strerror(ENOMEM));
        n = read_some(fd, to, out->cap - out->len);
        out->len += n > 0 ? (size_t)n : 0;
    }
    if (n < 0)
        return err_set(e, BG_ESYS, 0, "%s", strerror(errno));
    return out->len > max ? err_set(e, BG_ELIMIT, 0, "it is larger than %zu bytes", max) : BG_OK;
}

int file_read(const char *path, size_t max, struct buf *out, struct stat *st, struct err *e)
{
    struct stat unused;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return err_set(e, errno == ENOENT ? BG_EGONE : BG_ESYS, 0, "%s", strerror(errno));
    int rc = read_all(fd, max, out, st ? st : &unused, e);
    close(fd);
    return rc;
}

void file_wipe(struct buf *content)
{
    if (content->data)
        explicit_bzero(content->data, content->cap);
    buf_fini(content);
}
