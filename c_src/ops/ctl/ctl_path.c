/* ctl_path.c: the path of the control socket, for both sides. See ctl_path.h, and ctl_socket_path() in ctl.h. */
#include "ctl_path.h"

#include <dirent.h>
#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log.h"
#include "config/config.h"
#include "ops/ctl/ctl.h"
#include "system/system.h"

enum { NAME_SHOWN = 24 };

static const char *temporary_directory(void)
{
    const char *given = getenv("TMPDIR");
    return given && given[0] == '/' ? given : "/tmp";
}

void ctl_private_directory(char *dst, size_t size)
{
    const char *runtime = getenv("XDG_RUNTIME_DIR");
    struct stat st;
    /* After su, XDG_RUNTIME_DIR may still be that of the other user. */
    if (runtime && runtime[0] == '/' && stat(runtime, &st) == 0 && st.st_uid == geteuid())
        snprintf(dst, size, "%s/beamgate", runtime);
    else
        snprintf(dst, size, "%s/beamgate-%u", temporary_directory(), (unsigned)geteuid());
}

/* Anybody can make a file of that name in /tmp, so neither side uses it without this check. */
static bool is_private(const char *directory)
{
    struct stat st;
    return lstat(directory, &st) == 0 && S_ISDIR(st.st_mode) && st.st_uid == geteuid() && (st.st_mode & 077) == 0;
}

/* Returns false if the path is too long for a socket. */
static bool make_address(struct sockaddr_un *at, const char *directory, const char *name)
{
    *at = (struct sockaddr_un){.sun_family = AF_UNIX};
    return (size_t)snprintf(at->sun_path, sizeof(at->sun_path), "%s/%s", directory, name) < sizeof(at->sun_path);
}

static bool has_listener(const struct sockaddr_un *at)
{
    int fd = system_socket(AF_UNIX, SOCK_STREAM, SOCKET_NONBLOCKING);
    if (fd < 0)
        return true;
    bool listens =
        connect(fd, (const struct sockaddr *)at, sizeof(*at)) == 0 || (errno != ECONNREFUSED && errno != ENOENT);
    close(fd);
    return listens;
}

/* Reads on to the next socket named NAME.PID.sock, and returns its pid. Returns 0 at the end. */
static pid_t next_socket(DIR *entries, const char *directory, struct sockaddr_un *at)
{
    for (const struct dirent *entry; (entry = readdir(entries));) {
        const char *dot = strchr(entry->d_name, '.');
        char *end = NULL;
        long pid = dot ? strtol(dot + 1, &end, 10) : 0;
        if (pid > 0 && pid <= INT_MAX && strcmp(end, ".sock") == 0 && make_address(at, directory, entry->d_name))
            return (pid_t)pid;
    }
    return 0;
}

unsigned ctl_find_sockets(struct buf *found)
{
    char directory[PATH_MAX];
    struct sockaddr_un at;
    unsigned count = 0;
    int system_error = access(CTL_SYSTEM_SOCKET, F_OK) == 0 ? 0 : errno;
    ctl_private_directory(directory, sizeof(directory));
    DIR *entries = system_error && is_private(directory) ? opendir(directory) : NULL;
    while (entries && next_socket(entries, directory, &at)) {
        if (has_listener(&at)) {
            buf_printf(found, "%s\n", at.sun_path);
            count++;
        }
    }
    if (entries)
        closedir(entries);
    /* A user who may not enter the system's directory learns that from the attempt. */
    if (count > 0 || (system_error && system_error != EACCES))
        return count;
    buf_puts(found, CTL_SYSTEM_SOCKET "\n");
    return 1;
}

/* Any user can make such a file, so root does not connect to one unasked. */
void ctl_list_foreign_sockets(void)
{
    char pattern[PATH_MAX];
    glob_t found = {0};
    snprintf(pattern, sizeof(pattern), "%s/beamgate-[1-9]*/*.sock", temporary_directory());
    (void)glob(pattern, 0, NULL, &found);
    (void)glob("/run/user/[1-9]*/beamgate/*.sock", GLOB_APPEND, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++)
        (void)fprintf(stderr, "Another user has the socket %s\n", log_long_text(slice_str(found.gl_pathv[i])));
    globfree(&found);
}

/* Removes the sockets of killed gateways. The pid protects one that has bound its socket but does not listen yet, and
 * the listener protects one in another pid namespace. */
static void remove_stale_sockets(const char *directory)
{
    struct sockaddr_un at;
    DIR *entries = opendir(directory);
    if (!entries)
        return;
    for (pid_t pid; (pid = next_socket(entries, directory, &at));)
        if (kill(pid, 0) != 0 && errno == ESRCH && !has_listener(&at))
            (void)unlink(at.sun_path);
    closedir(entries);
}

/* Returns NULL with the address filled in, or why there can be no socket in the directory. */
static const char *choose_private_socket(const struct server_config *c, const char *directory, struct sockaddr_un *at)
{
    char name[NAME_SHOWN + sizeof(".-2147483648.sock")];
    const char *node = c->node.name ? c->node.name : "beamgate";
    size_t len = strcspn(node, "@./");
    snprintf(name, sizeof(name), "%.*s.%d.sock", len < NAME_SHOWN ? (int)len : NAME_SHOWN, node, (int)getpid());
    if (c->control.group)
        return "control.group could not enter it";
    if (!make_address(at, directory, name))
        return "its path is too long";
    if (mkdir(directory, 0700) != 0 && errno != EEXIST)
        return strerror(errno);
    if (!is_private(directory))
        return "it must be a directory of this user with mode 700";
    if (access(directory, W_OK) != 0)
        return strerror(errno);
    remove_stale_sockets(directory);
    return has_listener(at) ? "a gateway with this name and pid listens there" : NULL;
}

/* A default that cannot be used does not prevent the start. */
static const char *private_socket(const struct server_config *c, char *dst, size_t size)
{
    char directory[PATH_MAX];
    struct sockaddr_un at;
    ctl_private_directory(directory, sizeof(directory));
    const char *problem = choose_private_socket(c, directory, &at);
    if (problem) {
        log_warning("ctl", "beamgate ctl cannot reach this gateway", "directory=%s reason=\"%s\" hint=\"%s\"",
                    log_text(slice_str(directory)), problem, "set control.socket or XDG_RUNTIME_DIR");
        return NULL;
    }
    log_info("ctl", "using the default control socket", "path=%s", log_text(slice_str(at.sun_path)));
    snprintf(dst, size, "%s", at.sun_path);
    return dst;
}

const char *ctl_socket_path(const struct server_config *c, char *dst, size_t size)
{
    const char *dir = getenv("RUNTIME_DIRECTORY"); /* systemd.exec(5): may be several, the first is ours */
    if (c->control.socket)
        snprintf(dst, size, "%s", c->control.socket);
    else if (dir && dir[0] == '/')
        snprintf(dst, size, "%.*s/ctl.sock", (int)strcspn(dir, ":"), dir);
    else
        return private_socket(c, dst, size);
    return dst;
}
