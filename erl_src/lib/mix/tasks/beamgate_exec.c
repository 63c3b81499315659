/*
 * beamgate_exec.c: the NIF by which `mix beamgate run` becomes the gateway. A child of a VM has a session of its own,
 * so only this way do IEx, Ctrl-C and Ctrl-Z get the terminal.
 */
#include <erl_nif.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

enum { DESCRIPTORS_MAX = 4096 };

/* The binaries end with a zero byte. Returns NULL for anything else. The caller frees the array. */
static char **strings(ErlNifEnv *env, ERL_NIF_TERM list)
{
    unsigned count = 0;
    char **all = enif_get_list_length(env, list, &count) ? (char **)calloc(count + 1, sizeof(char *)) : NULL;
    ERL_NIF_TERM head;
    ErlNifBinary text;
    for (unsigned i = 0; all && enif_get_list_cell(env, list, &head, &list); i++) {
        if (!enif_inspect_binary(env, head, &text) || !text.size || text.data[text.size - 1]) {
            free((void *)all);
            return NULL;
        }
        all[i] = (char *)text.data;
    }
    return all;
}

static void undo_the_vm(void)
{
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    (void)signal(SIGPIPE, SIG_DFL);
    for (int fd = 0; fd <= STDERR_FILENO; fd++)
        (void)fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) & ~O_NONBLOCK);
    for (int fd = STDERR_FILENO + 1; fd < DESCRIPTORS_MAX; fd++)
        (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
}

/* Takes the arguments, which begin with the program, and the environment. Returns only if it fails. */
static ERL_NIF_TERM exec(ErlNifEnv *env, int argc, const ERL_NIF_TERM argv[])
{
    char **arguments = strings(env, argv[0]), **environment = strings(env, argv[1]);
    (void)argc;
    if (arguments && arguments[0] && environment) {
        undo_the_vm();
        execve(arguments[0], arguments, environment);
    }
    free((void *)arguments);
    free((void *)environment);
    return enif_make_atom(env, "error");
}

static ErlNifFunc functions[] = {{"exec", 2, exec, 0}};
ERL_NIF_INIT(Elixir.Mix.Tasks.Beamgate, functions, NULL, NULL, NULL, NULL)
