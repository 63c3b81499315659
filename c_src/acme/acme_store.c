/* acme_store.c: see acme_store.h. The rename of state.json commits a certificate or an order. */
#include "acme/acme_store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "acme_crypto.h"
#include "base/file.h"
#include "base/file_replace.h"

#define STATE_FILE "state.json"
#define NAMES_FILE "names.json"
#define ISSUED "issued/"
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

static int make_folder(const struct acme_store *store, const char *name, struct err *e)
{
    char path[PATH_MAX];
    path_of(store, name, path);
    for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (mkdir(path, 0700) != 0 && errno != EEXIST)
            return not_writable(path, e);
        *slash = '/';
    }
    int rc = acme_store_check(store->folder, e);
    return rc == BG_OK ? acme_store_check(path, e) : rc;
}

static int make_folders(const struct acme_store *store, struct err *e)
{
    int rc = make_folder(store, CHALLENGES, e);
    return rc == BG_OK ? make_folder(store, ISSUED, e) : rc;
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

/* The authority's time decides, since our clock may be ahead. */
static void remove_expired_copies(const struct acme_store *store, int64_t authority_time)
{
    char path[PATH_MAX];
    DIR *folder = opendir(path_of(store, ISSUED, path));
    if (!folder)
        return;
    for (const struct dirent *each = readdir(folder); each; each = readdir(folder)) {
        char *rest = NULL;
        long long not_after = strtoll(each->d_name, &rest, 10);
        if (rest != each->d_name && *rest == '-' && not_after < authority_time)
            (void)unlinkat(dirfd(folder), each->d_name, 0);
    }
    closedir(folder);
}

static int write_pair(const struct acme_store *store, const char *name, const struct acme_certificate *c, struct err *e)
{
    struct buf content = {0};
    buf_printf(&content, "%s%s", c->chain, c->key);
    return write_file(store, name, &content, e);
}

static int publish_certificate(const struct acme_store *store, const struct acme_certificate *c, struct err *e)
{
    char copy[64], digest[ACME_DIGEST_SIZE];
    acme_digest(slice_str(c->chain), digest);
    (void)snprintf(copy, sizeof(copy), ISSUED "%lld-%.8s.pem", (long long)c->not_after, digest);
    remove_expired_copies(store, c->not_before);
    int rc = write_pair(store, copy, c, e);
    return rc == BG_OK ? write_pair(store, ACME_CERTIFICATE_FILE, c, e) : rc;
}

static int publish(const struct acme_store *store, const struct acme_state *s, struct err *e)
{
    struct buf content = {0};
    int rc = s->certificate.chain[0] ? publish_certificate(store, &s->certificate, e) : BG_OK;
    remove_other_challenges(store, s->order.token);
    if (rc == BG_OK && s->order.token[0]) {
        char name[sizeof(CHALLENGES) + ACME_TOKEN_SIZE];
        (void)snprintf(name, sizeof(name), CHALLENGES "%s", s->order.token);
        buf_puts(&content, s->order.proof);
        rc = write_file(store, name, &content, e);
    }
    return rc;
}

/* Returns BG_EGONE if there is no such file. */
static int read_file(const struct acme_store *store, const char *name,
                     int (*decode)(struct slice text, struct acme_state *s, struct err *e), struct acme_state *s,
                     struct err *e)
{
    char path[PATH_MAX];
    struct buf text = {0};
    struct err why;
    int rc = file_read_disk(path_of(store, name, path), FILE_MAX, &text, NULL, &why);
    if (rc == BG_OK)
        rc = decode(buf_slice(&text), s, &why);
    file_wipe(&text);
    if (rc == BG_OK || rc == BG_EGONE)
        return rc;
    return err_set(e, rc, 0, "%s cannot be read: %s; restore it, or remove it to begin anew", path, why.text);
}

int acme_store_acquire(const struct acme_store *store, struct acme_state *s, struct err *e)
{
    if (flock(store->lock_fd, LOCK_EX | LOCK_NB) != 0)
        return errno == EWOULDBLOCK ? err_set(e, BG_EEXIST, 0, "another process has locked %s", store->folder)
                                    : err_set(e, BG_ESYS, 0, "%s cannot be locked: %s", store->folder, strerror(errno));
    memset(s, 0, sizeof(*s));
    int rc = read_file(store, STATE_FILE, acme_state_decode, s, e);
    if (rc == BG_OK) /* The failures of names are those of an account. */
        rc = read_file(store, NAMES_FILE, acme_names_decode, s, e);
    return rc == BG_OK || rc == BG_EGONE ? publish(store, s, e) : rc;
}

int acme_store_save(const struct acme_store *store, const struct acme_state *s, struct err *e)
{
    struct buf text = {0};
    if (make_folders(store, e) != BG_OK)
        return BG_ESYS;
    acme_names_encode(s, &text);
    int rc = write_file(store, NAMES_FILE, &text, e);
    if (rc != BG_OK)
        return rc;
    acme_state_encode(s, &text);
    rc = write_file(store, STATE_FILE, &text, e);
    return rc == BG_OK ? publish(store, s, e) : rc;
}

/* ---- the certificates of all authorities ---- */

struct certificate_walk {
    const char *own_folder;
    void (*fn)(void *ctx, const char *path);
    void *ctx;
};

static int is_visible(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

/* Visits the entries in falling order of their names. */
static void each_entry(const struct certificate_walk *w, const char *folder,
                       void (*visit)(const struct certificate_walk *w, const char *path))
{
    struct dirent **entries = NULL;
    for (int i = scandir(folder, &entries, is_visible, alphasort); i-- > 0;) {
        char path[PATH_MAX];
        if (snprintf(path, sizeof(path), "%s%s", folder, entries[i]->d_name) < (int)sizeof(path))
            visit(w, path);
        free(entries[i]);
    }
    free((void *)entries);
}

static void visit_file(const struct certificate_walk *w, const char *path)
{
    w->fn(w->ctx, path);
}

static void visit_authority(const struct certificate_walk *w, const char *folder)
{
    char path[PATH_MAX];
    const struct acme_store store = {.folder = folder};
    visit_file(w, path_of(&store, ACME_CERTIFICATE_FILE, path));
    each_entry(w, path_of(&store, ISSUED, path), visit_file);
}

static void visit_other_authority(const struct certificate_walk *w, const char *folder)
{
    if (strcmp(folder, w->own_folder) != 0)
        visit_authority(w, folder);
}

void acme_store_each_certificate(const char *folder, void (*fn)(void *ctx, const char *path), void *ctx)
{
    char parent[PATH_MAX];
    const struct certificate_walk w = {folder, fn, ctx};
    const char *slash = strrchr(folder, '/');
    visit_authority(&w, folder);
    if (slash)
        each_entry(&w, slice_cstr(slice_make(folder, (size_t)(slash - folder) + 1), parent, sizeof(parent)),
                   visit_other_authority);
}
