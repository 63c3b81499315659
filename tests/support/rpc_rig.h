/*
 * rpc_rig.h: functions of an rpc table, asked as Elixir writes their arguments, and what their answers must be.
 */
#ifndef BEAMGATE_RPC_RIG_H
#define BEAMGATE_RPC_RIG_H

#include "unit.h"

#include <stdio.h>

#include "cluster/otp/rpc_server.h"
#include "term_text.h"

static struct rpc_table table;
static struct buf term, out, text;

static inline void rpc_rig_start(const struct rpc_group *groups, size_t count)
{
    assert_int_equal(rpc_table_join(&table, groups, count), BG_OK);
}

static inline void rpc_rig_stop(void)
{
    rpc_table_fini(&table);
    buf_fini(&term);
    buf_fini(&out);
    buf_fini(&text);
}

/* What module:function(args) gives, in out; args as Elixir writes a list. */
static inline enum rpc_outcome rig_run(const char *module, const char *function, const char *args)
{
    struct rpc_call call = {.module = slice_str(module), .function = slice_str(function)};
    bool known;
    buf_reset(&out);
    buf_reset(&term);
    enum rpc_outcome outcome = rpc_run(&table, &call, term_of(&term, args), &out, &known);
    if (!known)
        fail_msg("%s:%s is not there", module, function);
    return outcome;
}

/* The value at a path of atom keys, separated by dots. */
static inline struct slice at(struct slice map, const char *path)
{
    char key[128];
    while (*path) {
        size_t n = strcspn(path, ".");
        assert_true(n < sizeof(key));
        memcpy(key, path, n);
        key[n] = '\0';
        if (!term_map_get(map, key, &map))
            fail_msg("no key %s", key);
        path += path[n] ? n + 1 : n;
    }
    return map;
}

static inline const char *shown(struct slice value)
{
    buf_reset(&text);
    term_inspect(value, &text, 1 << 20);
    buf_putc(&text, '\0');
    return (const char *)text.data;
}

static inline void expect_at(struct slice map, const char *path, const char *want)
{
    const char *got = shown(at(map, path));
    if (strcmp(got, want) != 0)
        fail_msg("%s is %s, not %s", path, got, want);
}

/* The same term, whatever the order of its maps' keys. */
static inline void expect_term(struct slice got, const char *want)
{
    struct buf b;
    buf_init(&b, 0);
    if (!term_equal(got, term_of(&b, want)))
        fail_msg("got %s, want %s", shown(got), want);
    buf_fini(&b);
}

/* The map at path has exactly these keys, separated by blanks. */
static inline void expect_keys(struct slice map, const char *path, const char *keys)
{
    struct slice m = at(map, path), value;
    struct term_reader r = term_reader(m);
    uint32_t n, found = 0;
    char key[128];
    assert_int_equal(term_read_map(&r, &n), BG_OK);
    for (const char *p = keys; *p; p += strspn(p, " "), found++) {
        size_t len = strcspn(p, " ");
        memcpy(key, p, len);
        key[len] = '\0';
        if (!term_map_get(m, key, &value))
            fail_msg("%s has no key %s: %s", path, key, shown(m));
        p += len;
    }
    if (n != found)
        fail_msg("%s has %u keys, not %u: %s", path, n, found, shown(m));
}

static inline int64_t number_at(struct slice map, const char *path)
{
    struct term_reader r = term_reader(at(map, path));
    int64_t v;
    if (term_read_int(&r, &v) != BG_OK)
        fail_msg("%s is no integer", path);
    return v;
}

/* Of Diagnostics: one well-formed term, which is returned. */
#define DIAG "Elixir.PhoenixGenApi.Diagnostics"
static inline struct slice rig_answer(const char *function, const char *args)
{
    size_t used;
    assert_int_equal(rig_run(DIAG, function, args), RPC_RETURN);
    assert_true(buf_ok(&out));
    assert_int_equal(term_check(out.data, out.len, TERM_DEPTH_DEFAULT, &used, NULL), BG_OK);
    assert_int_equal(used, out.len);
    return buf_slice(&out);
}

static inline void rig_refuses(const char *function, const char *args)
{
    assert_int_equal(rig_run(DIAG, function, args), RPC_ERROR);
    assert_true(term_is_atom(buf_slice(&out), "function_clause"));
}

#endif
