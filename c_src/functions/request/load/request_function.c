/*
 * request_function.c: see request_function.h and request_load.h. Each FunConfig caches the handle of its function's
 * record. When a reload removes a limit, its struct bound stays and becomes unlimited, because running calls still
 * point to it.
 */
#include "request_function.h"

#include <stdlib.h>

#include "base/text.h"
#include "cluster/discovery/node_pattern.h"
#include "functions/request/request_load.h"
#include "functions/rules/twin.h"
#include "request_balance.h"
#include "request_places.h"

/* A hook can invent any number of function names, so idle records are freed once there are FUNCTIONS_KEPT records. */
enum { FUNCTIONS_KEPT = 16384, FUNCTIONS_MAX = 1 << 24 };

struct bound {
    struct places places;
    bool is_configured;
    struct function_filter functions; /* the functions that it applies to; the bound owns the filter's strings */
    struct buf name; /* the filter's pattern and exceptions as one text, which names the limit for operators */
};

/* The records of all functions, and the operator's limits. */
struct function_loads {
    struct map by_key;
    struct slots slots;    /* the same records, by handle */
    uint32_t sweep_at;     /* idle records are freed when their number reaches this */
    struct bound **bounds; /* in the order in which they were first configured */
    uint32_t bounds_count;
};

static void function_free(struct gateway *gw, struct function_load *f)
{
    map_del(&gw->functions->by_key, f->key);
    slots_remove(&gw->functions->slots, f->self);
    places_fini(&f->own);
    balance_fini(&f->balance);
    node_list_unref(f->listed_nodes);
    free((void *)f->places);
    free(f);
}

static void bound_free(struct bound *b)
{
    buf_fini(&b->name);
    free(b);
}

/* ---- functions ---- */

static void drop_idle_functions(struct gateway *gw)
{
    struct function_load *f;
    for (uint32_t pos = 0; (f = slots_next(&gw->functions->slots, &pos, NULL)) != NULL;)
        if (f->requests == 0 && f->overload.phase == OVERLOAD_SOUND)
            function_free(gw, f);
    gw->functions->sweep_at = gw->functions->slots.count + FUNCTIONS_KEPT;
}

static bool add_places(struct function_load *f, struct places *p)
{
    size_t size = (f->places_count + 1U) * sizeof(struct places *);
    struct places **all = f->places_count < UINT16_MAX ? (struct places **)realloc((void *)f->places, size) : NULL;
    if (!all)
        return false;
    f->places = all;
    f->places[f->places_count++] = p;
    f->counts_nodes = f->counts_nodes || p->is_per_node;
    return true;
}

/* Writes the function's key. Service and function names may contain a slash, so the key begins
 * with the length of the service's name to stay unambiguous. */
static void put_key(const struct fun_config *fc, struct buf *out)
{
    buf_add(out, &fc->service.len, sizeof(fc->service.len));
    buf_add_slice(out, fc->service);
    buf_putc(out, '/');
    buf_add_slice(out, fc->request_type);
    if (fc->version.len > 0 && !slice_is(fc->version, "0.0.0")) {
        buf_putc(out, ' ');
        buf_add_slice(out, fc->version);
    }
}

static struct function_load *function_new(struct gateway *gw, struct slice key)
{
    if (gw->functions->slots.count >= gw->functions->sweep_at)
        drop_idle_functions(gw);
    struct function_load *f = calloc(1, sizeof(*f) + key.len);
    if (!f)
        return NULL;
    char *text = (char *)(f + 1);
    f->key = slice_keep(&text, key);
    f->name = slice_drop(f->key, sizeof(size_t));
    places_init(&f->own, gw);
    overload_init(&f->overload, gw->o.timers->now_us);
    f->rush.period.start_us = gw->o.timers->now_us;
    balance_init(&f->balance);
    f->self = slots_add(&gw->functions->slots, f);
    if (f->self != HANDLE_NONE && add_places(f, &f->own) && map_put(&gw->functions->by_key, f->key, f) == BG_OK)
        return f;
    if (f->self != HANDLE_NONE)
        slots_remove(&gw->functions->slots, f->self);
    free((void *)f->places);
    free(f);
    return NULL;
}

static bool add_new_bounds(const struct gateway *gw, struct function_load *f, const struct fun_config *fc)
{
    for (; f->bounds_seen < gw->functions->bounds_count; f->bounds_seen++) {
        struct bound *b = gw->functions->bounds[f->bounds_seen];
        if (function_filter_fits(&b->functions, fc->service, twin_listed_name(fc)) && !add_places(f, &b->places))
            return false;
    }
    return true;
}

/* Finds or creates the record of a FunConfig that has none yet, or whose record lacks newer limits. */
static struct function_load *function_find_slowly(struct gateway *gw, struct fun_config *fc)
{
    struct buf key = {0};
    put_key(fc, &key);
    struct function_load *f = buf_ok(&key) ? map_get(&gw->functions->by_key, buf_slice(&key)) : NULL;
    if (!f && buf_ok(&key))
        f = function_new(gw, buf_slice(&key));
    buf_fini(&key);
    if (!f || !add_new_bounds(gw, f, fc))
        return NULL;
    fc->load = f->self;
    return f;
}

struct function_load *function_known(const struct gateway *gw, const struct fun_config *fc)
{
    return slots_get(&gw->functions->slots, fc->load);
}

struct function_load *function_of(struct gateway *gw, struct fun_config *fc)
{
    struct function_load *f = function_known(gw, fc);
    return f && f->bounds_seen == gw->functions->bounds_count ? f : function_find_slowly(gw, fc);
}

bool functions_have_bounds(const struct gateway *gw)
{
    return gw->functions->bounds_count > 0;
}

void function_change_limit(struct function_load *f)
{
    if (f->own.max == PLACES_UNLIMITED)
        log_warning("request", "a function has collapsed under its load, and gets a limit",
                    "function=%s hint=\"functions[].max_running_per_node protects it from the start\"",
                    log_text(f->name));
    else if (f->overload.limit == OVERLOAD_NO_LIMIT)
        log_info("request", "a function no longer needs its automatic limit", "function=%s", log_text(f->name));
    places_set_max(&f->own, f->overload.limit);
}

/* ---- bounds ---- */

static char *copy_text(char **at, const char *text)
{
    char *copy = *at;
    (void)slice_keep(at, slice_make(text, strlen(text) + 1));
    return copy;
}

/* Creates a bound with a copy of the filter, whose list and strings follow the struct in the same allocation. Returns
 * NULL without memory. */
static struct bound *bound_new(const struct function_filter *filter)
{
    size_t size = sizeof(struct bound) + strlen(filter->match) + 1;
    for (uint32_t i = 0; i < filter->except_count; i++)
        size += sizeof(char *) + strlen(filter->except[i]) + 1;
    struct bound *b = calloc(1, size);
    if (!b)
        return NULL;
    char **except = (char **)(b + 1);
    char *text = (char *)(except + filter->except_count);
    b->functions = (struct function_filter){copy_text(&text, filter->match), except, filter->except_count};
    buf_puts(&b->name, filter->match);
    for (uint32_t i = 0; i < filter->except_count; i++) {
        except[i] = copy_text(&text, filter->except[i]);
        buf_printf(&b->name, "%s%s", i == 0 ? " except " : ", ", except[i]);
    }
    if (buf_ok(&b->name))
        return b;
    bound_free(b);
    return NULL;
}

static struct bound *find_bound(const struct gateway *gw, struct slice name, bool is_per_node)
{
    for (uint32_t i = 0; i < gw->functions->bounds_count; i++)
        if (slice_eq(buf_slice(&gw->functions->bounds[i]->name), name) &&
            gw->functions->bounds[i]->places.is_per_node == is_per_node)
            return gw->functions->bounds[i];
    return NULL;
}

static bool add_bound(struct gateway *gw, struct bound *b, bool is_per_node)
{
    struct bound **all = (struct bound **)realloc((void *)gw->functions->bounds,
                                                  (gw->functions->bounds_count + 1U) * sizeof(struct bound *));
    if (!all)
        return false;
    gw->functions->bounds = all;
    gw->functions->bounds[gw->functions->bounds_count++] = b;
    places_init(&b->places, gw);
    places_bind(&b->places, &b->functions, buf_slice(&b->name), is_per_node);
    return true;
}

/* Returns the existing bound with these patterns and this kind, or adds one. Returns NULL without memory. */
static struct bound *bound_for(struct gateway *gw, const struct bound_settings *set)
{
    struct bound *b = bound_new(&set->functions);
    if (!b)
        return NULL;
    struct bound *known = find_bound(gw, buf_slice(&b->name), set->is_per_node);
    if (!known && add_bound(gw, b, set->is_per_node))
        return b;
    bound_free(b);
    return known;
}

bool gateway_set_bounds(struct gateway *gw, const struct bound_settings *bounds, uint32_t count)
{
    bool has_all = true;
    for (uint32_t i = 0; i < gw->functions->bounds_count; i++) {
        gw->functions->bounds[i]->is_configured = false;
        places_set_max(&gw->functions->bounds[i]->places, PLACES_UNLIMITED);
    }
    for (const struct bound_settings *set = bounds; set < bounds + count; set++) {
        struct bound *b = bound_for(gw, set);
        has_all = has_all && b;
        if (b && set->max < b->places.max) {
            b->is_configured = true;
            places_set_max(&b->places, set->max);
        }
    }
    return has_all;
}

/* ---- views for operators ---- */

static struct running_view view_of(const struct places *p, struct slice name)
{
    return (struct running_view){.name = name,
                                 .is_per_node = p->is_per_node,
                                 .running = p->taken.calls,
                                 .waiting = p->waiting,
                                 .limit = p->max == PLACES_UNLIMITED ? 0 : p->max,
                                 .refused = p->refused,
                                 .refused_us = p->refused_us};
}

static bool next_bound(const struct gateway *gw, struct load_walk *walk, struct running_view *v)
{
    while (walk->at < gw->functions->bounds_count) {
        const struct bound *b = gw->functions->bounds[walk->at++];
        if (b->is_configured) {
            *v = view_of(&b->places, buf_slice(&b->name));
            v->is_bound = true;
            return true;
        }
    }
    return false;
}

static struct function_load *next_function(const struct gateway *gw, size_t *at)
{
    uint32_t pos = (uint32_t)*at;
    struct function_load *f = slots_next(&gw->functions->slots, &pos, NULL);
    *at = pos;
    return f;
}

/* Finds the next function to show. It also updates each automatic limit, because nothing else would lift the limit of a
 * function that is no longer called. */
static bool next_function_view(struct gateway *gw, struct load_walk *walk, bool wants_limited, struct running_view *v)
{
    for (struct function_load *f; (f = next_function(gw, &walk->at)) != NULL;) {
        if (f->overload.phase != OVERLOAD_SOUND) {
            overload_look(&f->overload, gw->o.timers->now_us);
            function_follow_limit(f);
        }
        bool is_limited = f->own.max != PLACES_UNLIMITED;
        if ((is_limited || f->own.refused > 0) == wants_limited) {
            *v = view_of(&f->own, f->name);
            v->proposal = f->rush.proposal;
            v->overflowed_us = f->overflowed_us;
            return true;
        }
    }
    return false;
}

bool gateway_next_running(struct gateway *gw, struct load_walk *walk, struct running_view *v)
{
    enum { BOUNDS, LIMITED, OTHERS, END };
    for (; walk->part < END; walk->part++, walk->at = 0) {
        if (walk->part == BOUNDS ? next_bound(gw, walk, v) : next_function_view(gw, walk, walk->part == LIMITED, v))
            return true;
    }
    return false;
}

/* Returns whether the record belongs to this function. A version at the end of the record's name is ignored. */
static bool is_named(const struct function_load *f, struct slice service, struct slice request_type)
{
    struct slice rest = f->name;
    return slice_eq(slice_split(&rest, '/'), service) && slice_eq(slice_split(&rest, ' '), request_type);
}

bool gateway_has_bound(const struct gateway *gw, struct slice service, struct slice request_type, uint32_t *proposal)
{
    size_t at = 0;
    *proposal = 0;
    for (uint32_t i = 0; i < gw->functions->bounds_count; i++)
        if (gw->functions->bounds[i]->is_configured &&
            function_filter_fits(&gw->functions->bounds[i]->functions, service, request_type))
            return true;
    for (const struct function_load *f; (f = next_function(gw, &at)) != NULL;)
        if (f->rush.proposal > 0 && is_named(f, service, request_type))
            *proposal += f->rush.proposal;
    return false;
}

/* Here walk->part is the position of the current function, and walk->at the position among that function's nodes. */
bool gateway_next_avoided(struct gateway *gw, struct load_walk *walk, struct avoided_view *v)
{
    size_t behind = walk->part;
    for (struct function_load *f; (f = next_function(gw, &behind)) != NULL; walk->part = behind, walk->at = 0) {
        v->function = f->name;
        if (balance_next_avoided(&f->balance, gw->o.timers->now_us, &walk->at, v))
            return true;
    }
    return false;
}

bool functions_init(struct gateway *gw)
{
    struct function_loads *all = calloc(1, sizeof(*all));
    if (!all)
        return false;
    slots_init(&all->slots, FUNCTIONS_MAX);
    all->sweep_at = FUNCTIONS_KEPT;
    gw->functions = all;
    return true;
}

void functions_fini(struct gateway *gw)
{
    struct function_loads *all = gw->functions;
    struct function_load *f;
    for (uint32_t pos = 0; (f = slots_next(&all->slots, &pos, NULL)) != NULL;)
        function_free(gw, f);
    map_fini(&all->by_key);
    slots_fini(&all->slots);
    for (uint32_t i = 0; i < all->bounds_count; i++) {
        places_fini(&all->bounds[i]->places);
        bound_free(all->bounds[i]);
    }
    free((void *)all->bounds);
    free(gw->functions);
}
