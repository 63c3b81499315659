/* acme_store.c: see acme_store.h. state.json is written first, so one rename commits each change. */
#include "acme/acme_store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/file.h"
#include "base/file_replace.h"

#define STATE_FILE "state.json"
#define CHALLENGES ".well-known/acme-challenge/"
enum { FILE_MAX = 1024 * 1024 };

static char *path_of(const struct acme_store *store, const char *name, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/%s", store->folder, name);
    return path;
}

static int not_writable(const char *path, struct err *e)
{
    return err_set(e, BG_ESYS, 0, "%s cannot be written: %s; give it to this user, or set acme.folder", path,
                   strerror(errno));
}

int acme_store_check(const char *folder, struct err *e)
{
    char copy[PATH_MAX];
    char *existing = slice_cstr(slice_str(folder), copy, sizeof(copy));
    while (access(existing, W_OK | X_OK) != 0) {
        if (errno != ENOENT || strcmp(existing, ".") == 0)
            return not_writable(folder, e);
        existing = dirname(existing);
    }
    return BG_OK;
}

static int make_folders(const struct acme_store *store, struct err *e)
{
    char path[PATH_MAX];
    path_of(store, CHALLENGES, path);
    for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (mkdir(path, 0700) != 0 && errno != EEXIST)
            return not_writable(path, e);
        *slash = '/';
    }
    int rc = acme_store_check(store->folder, e);
    return rc == BG_OK ? acme_store_check(path, e) : rc;
}

int acme_store_open(struct acme_store *store, const char *folder, struct err *e)
{
    char path[PATH_MAX];
    *store = (struct acme_store){.folder = folder, .lock_fd = -1};
    if (make_folders(store, e) != BG_OK)
        return BG_ESYS;
    store->lock_fd = open(path_of(store, "lock", path), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    return store->lock_fd >= 0 ? BG_OK : not_writable(path, e);
}

void acme_store_close(struct acme_store *store)
{
    if (store->lock_fd >= 0)
        close(store->lock_fd);
    store->lock_fd = -1;
}

static bool holds(const char *path, struct slice content)
{
    struct buf found = {0};
    bool same = file_read_disk(path, FILE_MAX, &found, NULL, NULL) == BG_OK && slice_eq(buf_slice(&found), content);
    file_wipe(&found);
    return same;
}

/* Frees the content. */
static int write_file(const struct acme_store *store, const char *name, struct buf *content, struct err *e)
{
    char path[PATH_MAX], temporary[PATH_MAX];
    struct err why = {.text = "no memory"};
    int rc = buf_ok(content) ? BG_OK : BG_ENOMEM;
    path_of(store, name, path);
    (void)unlink(path_of(store, "new.tmp", temporary)); /* A file that is left over would keep its mode. */
    if (rc == BG_OK && !holds(path, buf_slice(content)))
        rc = file_replace(path, temporary, SLICE_NONE, buf_slice(content), &why);
    file_wipe(content);
    return rc == BG_OK ? rc : err_set(e, rc, 0, "%s cannot be written: %s", path, why.text);
}

static void remove_other_challenges(const struct acme_store *store, const char *token)
{
    char path[PATH_MAX];
    DIR *folder = opendir(path_of(store, CHALLENGES, path));
    if (!folder)
        return;
    for (const struct dirent *each = readdir(folder); each; each = readdir(folder))
        if (each->d_name[0] != '.' && strcmp(each->d_name, token) != 0)
            (void)unlinkat(dirfd(folder), each->d_name, 0);
    closedir(folder);
}

static int publish(const struct acme_store *store, const struct acme_state *s, struct err *e)
{
    struct buf content = {0};
    int rc = BG_OK;
    if (s->certificate.chain[0]) {
        buf_printf(&content, "%s%s", s->certificate.chain, s->certificate.key);
        rc = write_file(store, ACME_CERTIFICATE_FILE, &content, e);
    }
    remove_other_challenges(store, s->order.token);
    if (rc == BG_OK && s->order.token[0]) {
        char name[sizeof(CHALLENGES) + ACME_TOKEN_SIZE];
        (void)snprintf(name, sizeof(name), CHALLENGES "%s", s->order.token);
        buf_puts(&content, s->order.proof);
        rc = write_file(store, name, &content, e);
    }
    return rc;
}

int acme_store_acquire(const struct acme_store *store, struct acme_state *s, struct err *e)
{
    char path[PATH_MAX];
    struct buf text = {0};
    struct err why;
    if (flock(store->lock_fd, LOCK_EX | LOCK_NB) != 0)
        return errno == EWOULDBLOCK ? err_set(e, BG_EEXIST, 0, "another process has locked %s", store->folder)
                                    : err_set(e, BG_ESYS, 0, "%s cannot be locked: %s", store->folder, strerror(errno));
    memset(s, 0, sizeof(*s));
    int rc = file_read_disk(path_of(store, STATE_FILE, path), FILE_MAX, &text, NULL, &why);
    if (rc == BG_OK)
        rc = acme_state_decode(buf_slice(&text), s, &why);
    file_wipe(&text);
    if (rc != BG_OK && rc != BG_EGONE)
        return err_set(e, rc, 0, "%s cannot be read: %s; restore it, or remove it to begin anew", path, why.text);
    return publish(store, s, e);
}

int acme_store_save(const struct acme_store *store, const struct acme_state *s, struct err *e)
{
    struct buf text = {0};
    if (make_folders(store, e) != BG_OK)
        return BG_ESYS;
    acme_state_encode(s, &text);
    int rc = write_file(store, STATE_FILE, &text, e);
    return rc == BG_OK ? publish(store, s, e) : rc;
}
