/*
 * function_check.c: see function_check.h. One service after the other, of each its modules in byte order, one question at
 * a time. The store may change between two answers: it is looked at anew for each module, and nothing of it is kept. What
 * is beyond the bounds is not looked for: it is a help for those who write services, and costs no request anything.
 */
#include "functions/services/function_check.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/map.h"
#include "base/slots.h"
#include "functions/rules/args.h"

enum { WAITING_MAX = 1024, MODULES_MAX = 256, TIMEOUT_US = 5000000, EXPORTS_MAX = 65536, SHOWN_MAX = 600 };

/* One service that a node has brought. */
struct check {
    struct check *next;
    struct slice service, node;
    struct buf module; /* asked for last */
    uint32_t missing;
    uint32_t modules;
    char first[SHOWN_MAX];
    char text[];
};

struct function_checks {
    struct call_ops call;
    const struct config_db *db;
    struct check *first; /* the one under way */
    uint32_t waiting;
    handle_t asked;
};

/* ---- one module ---- */

static uint64_t key_of(struct slice function, uint64_t arity)
{
    return hash_bytes(function.ptr, function.len) * 256 + arity;
}

static int compare_keys(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* [{Function, Arity}] as sorted keys. NULL when it is none, or without memory. */
static uint64_t *read_exports(struct slice value, uint32_t *count)
{
    struct term_reader r = term_reader(value);
    uint32_t n, arity;
    int64_t args;
    struct slice name;
    if (term_read_list(&r, &n) != BG_OK || n == 0 || n > EXPORTS_MAX)
        return NULL;
    uint64_t *keys = calloc(n, sizeof(*keys));
    for (*count = 0; keys && *count < n; keys[(*count)++] = key_of(name, (uint64_t)args))
        if (term_read_tuple(&r, &arity) != BG_OK || arity != 2 || term_read_atom(&r, &name) != BG_OK ||
            term_read_int(&r, &args) != BG_OK) {
            free(keys);
            return NULL;
        }
    if (keys)
        qsort(keys, n, sizeof(*keys), compare_keys);
    return keys;
}

static bool is_meant(const struct check *k, const struct fun_config *fc)
{
    return slice_eq(fc->service, k->service) && slice_eq(fc->origin, k->node);
}

static void look_for(struct check *k, const struct fun_config *fc, const uint64_t *keys, uint32_t count)
{
    uint32_t arity = args_arity(fc);
    uint64_t key = key_of(fc->mfa.function, arity);
    if (bsearch(&key, keys, count, sizeof(*keys), compare_keys))
        return;
    if (k->missing++ == 0)
        snprintf(k->first, sizeof(k->first), "%.*s:%.*s/%u", (int)fc->mfa.module.len, fc->mfa.module.ptr,
                 (int)fc->mfa.function.len, fc->mfa.function.ptr, arity);
}

static void look_at_exports(const struct function_checks *c, struct check *k, struct slice exports)
{
    uint32_t count = 0;
    uint64_t *keys = read_exports(exports, &count);
    const struct fun_config *fc;
    for (size_t pos = 0; keys && (fc = config_db_next(c->db, &pos));)
        if (is_meant(k, fc) && slice_eq(fc->mfa.module, buf_slice(&k->module)))
            look_for(k, fc, keys, count);
    free(keys);
}

/* ---- one service ---- */

/* The least that comes after the last one. */
static struct slice next_module(const struct function_checks *c, const struct check *k)
{
    struct slice least = SLICE_NONE, last = buf_slice(&k->module);
    const struct fun_config *fc;
    for (size_t pos = 0; (fc = config_db_next(c->db, &pos));)
        if (is_meant(k, fc) && slice_compare(fc->mfa.module, last) > 0 &&
            (!least.ptr || slice_compare(fc->mfa.module, least) < 0))
            least = fc->mfa.module;
    return least;
}

static void end_check(struct function_checks *c)
{
    struct check *k = c->first;
    if (k->missing > 0)
        log_warning("config", "functions do not exist",
                    "service=%s node=%s count=%u first=%s hint=\"requests for them will fail: check the name, and the "
                    "arguments with request_info, against the module\"",
                    log_text(k->service), log_text(k->node), k->missing, log_text(slice_str(k->first)));
    c->first = k->next;
    c->waiting--;
    buf_fini(&k->module);
    free(k);
}

static call_done_fn on_exports;

/* False: there is no module left, or the node does not take the question. */
static bool ask_next(struct function_checks *c)
{
    struct check *k = c->first;
    struct slice module = next_module(c, k);
    enum call_outcome why;
    if (!module.ptr || k->modules++ == MODULES_MAX)
        return false;
    buf_reset(&k->module);
    buf_add_slice(&k->module, module);
    struct buf *b = buf_ok(&k->module)
                        ? c->call.begin(c->call.ctx, k->node, module, SLICE_LIT("module_info"), 1, &why)
                        : NULL;
    if (!b)
        return false;
    term_put_atom(b, "exports");
    c->asked = c->call.commit(c->call.ctx, TIMEOUT_US, on_exports, c, 0);
    return c->asked != HANDLE_NONE;
}

static void go_on(struct function_checks *c)
{
    while (c->first && !ask_next(c))
        end_check(c);
}

static void on_exports(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct function_checks *c = owner;
    (void)tag;
    c->asked = HANDLE_NONE;
    if (outcome == CALL_RETURN)
        look_at_exports(c, c->first, value);
    go_on(c);
}

/* ---- life ---- */

void function_check(struct function_checks *c, struct slice service, struct slice node)
{
    struct check *k = c && c->waiting < WAITING_MAX ? calloc(1, sizeof(*k) + service.len + node.len) : NULL;
    if (!k)
        return; /* it is a service to the reader of the log, no more */
    char *at = k->text;
    k->service = slice_keep(&at, service);
    k->node = slice_keep(&at, node);
    buf_init(&k->module, 0);
    struct check **last = &c->first;
    while (*last)
        last = &(*last)->next;
    *last = k;
    if (c->waiting++ == 0)
        go_on(c);
}

struct function_checks *function_checks_new(const struct call_ops *call, const struct config_db *db)
{
    struct function_checks *c = calloc(1, sizeof(*c));
    if (c)
        *c = (struct function_checks){.call = *call, .db = db, .asked = HANDLE_NONE};
    return c;
}

void function_checks_free(struct function_checks *c)
{
    if (!c)
        return;
    if (c->asked != HANDLE_NONE)
        c->call.cancel(c->call.ctx, c->asked);
    while (c->first) {
        c->first->missing = 0;
        end_check(c);
    }
    free(c);
}
