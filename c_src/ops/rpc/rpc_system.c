/*
 * rpc_system.c: what a person asks a node by rpc from a shell about the system under it: the time, the host, and the
 * settings of its application (S-008).
 *
 * Settings are numbers and switches only. Texts stay here, because tokens and the paths of secrets are among them.
 */
#include "ops/rpc/rpc_api.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include "cluster/otp/rpc_args.h"
#include "codec/term/term_pairs.h"
#include "ops/facts/facts.h"

static void put_triple(struct buf *out, int64_t a, int64_t b, int64_t c)
{
    term_put_tuple(out, 3);
    term_put_int(out, a);
    term_put_int(out, b);
    term_put_int(out, c);
}

/* ---- the host ------------------------------------------------------------------------------------------ */

/* os:type/0, version/0, getpid/0 and inet:gethostname/0 */
static enum rpc_outcome host(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct utsname u = {0};
    char pid[24], *rest = u.release;
    long version[3];
    (void)ctx;
    uname(&u);
    if (slice_is(call->function, "type")) {
        rpc_put_pair(out, "unix", "linux");
    } else if (slice_is(call->function, "version")) {
        for (size_t i = 0; i < ARRAY_SIZE(version); i++)
            version[i] = strtol(rest + (*rest == '.'), &rest, 10);
        put_triple(out, version[0], version[1], version[2]);
    } else if (slice_is(call->function, "getpid")) {
        snprintf(pid, sizeof(pid), "%ld", (long)getpid());
        term_put_string(out, pid);
    } else {
        prop_key(out, "ok");
        term_put_string(out, u.nodename);
    }
    return RPC_RETURN;
}

/* ---- the time ------------------------------------------------------------------------------------------ */

/* The native unit is the nanosecond, as on a BEAM on Linux. */
static enum rpc_outcome system_time(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const struct {
        const char *name;
        int64_t ns;
    } units[] = {{"native", 1},           {"nanosecond", 1},        {"nano_seconds", 1},        {"microsecond", 1000},
                 {"micro_seconds", 1000}, {"millisecond", 1000000}, {"milli_seconds", 1000000}, {"second", 1000000000},
                 {"seconds", 1000000000}};
    struct timespec now = {0};
    (void)ctx;
    clock_gettime(CLOCK_REALTIME, &now);
    for (size_t i = 0; i < ARRAY_SIZE(units); i++) {
        if (call->argc == 0 || term_is_atom(call->argv[0], units[i].name)) {
            term_put_int(out, ((int64_t)now.tv_sec * 1000000000 + now.tv_nsec) / units[i].ns);
            return RPC_RETURN;
        }
    }
    return rpc_badarg(out);
}

/* {MegaSecs, Secs, MicroSecs} */
static enum rpc_outcome timestamp(void *ctx, const struct rpc_call *call, struct buf *out)
{
    enum { MILLION = 1000000 };
    int64_t us = (int64_t)clock_wall_us();
    (void)ctx;
    (void)call;
    put_triple(out, us / MILLION / MILLION, us / MILLION % MILLION, us % MILLION);
    return RPC_RETURN;
}

/* {{Year, Month, Day}, {Hour, Minute, Second}}; the function's name says whether local or universal. */
static enum rpc_outcome date_time(void *ctx, const struct rpc_call *call, struct buf *out)
{
    bool local = slice_is(call->function, "localtime") || slice_is(call->function, "local_time");
    time_t now = time(NULL);
    struct tm t;
    (void)ctx;
    if (!(local ? localtime_r(&now, &t) : gmtime_r(&now, &t)))
        return rpc_badarg(out);
    term_put_tuple(out, 2);
    put_triple(out, t.tm_year + 1900, t.tm_mon + 1, t.tm_mday);
    put_triple(out, t.tm_hour, t.tm_min, t.tm_sec);
    return RPC_RETURN;
}

/* ---- the application's settings ------------------------------------------------------------------------ */

struct env_writer {
    struct buf *out;
    struct term_list_mark sections;
    struct term_list_mark options;
    char section[64]; /* whose list is open; "" before the first */
};

static void close_section(struct env_writer *w)
{
    if (w->section[0])
        term_list_close(w->out, &w->options);
}

/* Options come section by section, as "section.key". Those in lists are left out. */
static void put_option(void *ctx, struct slice path, struct slice value, bool is_default)
{
    struct env_writer *w = ctx;
    char name[128], text[24], *end;
    (void)is_default;
    char *key = strchr(slice_cstr(path, name, sizeof(name)), '.');
    if (!key || strchr(name, '['))
        return;
    *key++ = '\0';
    if (strcmp(name, w->section) != 0) {
        close_section(w);
        slice_cstr(slice_str(name), w->section, sizeof(w->section));
        prop_key(w->out, name);
        w->sections.count++;
        w->options = term_list_open(w->out);
    }
    uint64_t number = strtoull(slice_cstr(value, text, sizeof(text)), &end, 10);
    if (slice_is(value, "true") || slice_is(value, "false"))
        prop_atom(w->out, key, text);
    else if (end != text && *end == '\0' && number <= UINT32_MAX)
        prop_uint(w->out, key, number);
    else
        return;
    w->options.count++;
}

/* [{Section, [{Key, Value}]}] of the application beamgate, and [] of any other. */
static enum rpc_outcome get_all_env(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct facts *f = ctx;
    struct env_writer w = {.out = out, .sections = term_list_open(out)};
    size_t at = 0, item = 0;
    for (bool more = term_is_atom(call->argv[0], "beamgate"); more;)
        more = config_next_values(f->config, f->live, &at, &item, put_option, &w);
    close_section(&w);
    term_list_close(out, &w.sections);
    return RPC_RETURN;
}

/* get_env(App, Section) is {ok, Value} or undefined; get_env(App, Section, Default) is the bare value. */
static enum rpc_outcome get_env(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct slice section, value = SLICE_NONE;
    char key[64];
    struct buf all;
    buf_init(&all, 0);
    (void)get_all_env(ctx, call, &all);
    if (buf_ok(&all) && term_as_atom(call->argv[1], &section))
        (void)rpc_option(buf_slice(&all), slice_cstr(section, key, sizeof(key)), &value);
    if (value.ptr && call->argc == 2)
        prop_key(out, "ok");
    if (value.ptr || call->argc == 3)
        term_put_raw(out, value.ptr ? value : call->argv[2]);
    else
        term_put_atom(out, "undefined");
    buf_fini(&all);
    return RPC_RETURN;
}

struct rpc_group rpc_system(struct facts *f)
{
    static const struct rpc_entry entries[] = {
        {"os", "type", 0, host},
        {"os", "version", 0, host},
        {"os", "getpid", 0, host},
        {"inet", "gethostname", 0, host},
        {"os", "system_time", 0, system_time},
        {"os", "system_time", 1, system_time},
        {"os", "timestamp", 0, timestamp},
        {"erlang", "system_time", 0, system_time},
        {"erlang", "system_time", 1, system_time},
        {"erlang", "timestamp", 0, timestamp},
        {"erlang", "localtime", 0, date_time},
        {"erlang", "universaltime", 0, date_time},
        {"calendar", "local_time", 0, date_time},
        {"calendar", "universal_time", 0, date_time},
        {"application", "get_all_env", 1, get_all_env},
        {"application", "get_env", 2, get_env},
        {"application", "get_env", 3, get_env},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), f};
}
