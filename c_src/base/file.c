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

int file_read_disk(const char *path, size_t max, struct buf *out, struct stat *st, struct err *e)
{
    struct stat unused;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    /* In a container, the user is seldom the one who has mounted the file. */
    if (fd < 0 && errno == EACCES)
        return err_set(e, BG_ESYS, 0, "%s for user %u", strerror(EACCES), geteuid());
    if (fd < 0)
        return err_set(e, errno == ENOENT ? BG_EGONE : BG_ESYS, 0, "%s", strerror(errno));
    int rc = read_all(fd, max, out, st ? st : &unused, e);
    close(fd);
    return rc;
}

/* ---- sets ---------------------------------------------------------------------------------------------- */

/* A file in a set is this head, its name and its content. Releases share the form, so it must not change. */
struct head {
    uint32_t name_bytes;
    uint32_t content_bytes;
    uint32_t mode; /* 0 if the file was only found accessible */
    uint32_t uid;
    uint32_t gid;
};

static _Thread_local struct file_set *in_use;

void file_use_set(struct file_set *set)
{
    in_use = set;
}

static struct slice find(struct slice files, const char *name, bool with_content, struct head *h)
{
    for (size_t at = 0; files.len - at >= sizeof(*h); at += (size_t)h->name_bytes + h->content_bytes) {
        memcpy(h, files.ptr + at, sizeof(*h));
        at += sizeof(*h);
        if ((uint64_t)h->name_bytes + h->content_bytes > files.len - at)
            break;
        if ((h->mode || !with_content) && slice_is(slice_make(files.ptr + at, h->name_bytes), name))
            return slice_make(files.ptr + at + h->name_bytes, h->content_bytes);
    }
    return SLICE_NONE;
}

/* The set moves to a new buffer, because a reallocation would leave a copy of its secrets behind. */
static void add(struct file_set *set, const char *name, struct slice content, const struct stat *st)
{
    const struct head h = {(uint32_t)strlen(name), (uint32_t)content.len, st->st_mode, st->st_uid, st->st_gid};
    struct buf all = {0};
    if (!buf_ok(&set->files) || !buf_reserve(&all, set->files.len + sizeof(h) + h.name_bytes + content.len)) {
        set->files.failed = true;
        return;
    }
    buf_add_slice(&all, buf_slice(&set->files));
    buf_add(&all, &h, sizeof(h));
    buf_puts(&all, name);
    buf_add_slice(&all, content);
    file_wipe(&set->files);
    set->files = all;
}

void file_set_add(struct file_set *set, const char *name, struct slice text)
{
    add(set, name, text, &(struct stat){.st_mode = S_IFREG});
}

struct slice file_set_find(struct slice files, const char *name)
{
    struct head h;
    return find(files, name, true, &h);
}

static int copy_out(struct slice content, const struct head *h, size_t max, struct buf *out, struct stat *st,
                    struct err *e)
{
    *st = (struct stat){.st_mode = (mode_t)h->mode, .st_uid = h->uid, .st_gid = h->gid, .st_size = (off_t)content.len};
    if (content.len > max)
        return err_set(e, BG_ELIMIT, 0, "it is larger than %zu bytes", max);
    if (!buf_reserve(out, content.len + 1))
        return err_set(e, BG_ENOMEM, 0, "%s", strerror(ENOMEM));
    buf_add_slice(out, content);
    return BG_OK;
}

int file_read(const char *path, size_t max, struct buf *out, struct stat *st, struct err *e)
{
    struct stat unused = {0};
    struct head h;
    if (!in_use)
        return file_read_disk(path, max, out, st, e);
    st = st ? st : &unused;
    struct slice content = find(buf_slice(&in_use->files), path, true, &h);
    if (content.ptr)
        return copy_out(content, &h, max, out, st, e);
    int rc = file_read_disk(path, max, out, st, e);
    content = out->len == 0 ? find(in_use->earlier, path, true, &h) : SLICE_NONE;
    if (content.ptr && S_ISFIFO(h.mode))
        rc = copy_out(content, &h, max, out, st, e);
    if (rc == BG_OK)
        add(in_use, path, buf_slice(out), st);
    return rc;
}

int file_access(const char *path, int mode)
{
    struct head h;
    if (in_use && find(buf_slice(&in_use->files), path, false, &h).ptr)
        return 0;
    int rc = access(path, mode);
    if (in_use && rc == 0)
        add(in_use, path, SLICE_NONE, &(struct stat){0});
    return rc;
}

void file_wipe(struct buf *content)
{
    if (content->data)
        explicit_bzero(content->data, content->cap);
    buf_fini(content);
}
