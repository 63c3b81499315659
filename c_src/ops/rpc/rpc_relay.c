/*
 * rpc_relay.c: PhoenixGenApi.Relay and RelayServer over rpc (R-010..R-021, R-110..R-113): a node uses relay groups as on an
 * Elixir gateway, and what it does holds for all gateways.
 *
 * A request for handle_relay that lacks something gets an error Response (R-057 want).
 */
#include "cluster/otp/rpc_args.h"
#include "ops/rpc/rpc_api.h"

#include <stdlib.h>

#include "codec/term/term_pairs.h"
#include "codec/term/transcode.h"
#include "functions/request/response.h"
#include "messaging/relay/relay_calls.h"

#define RELAY "Elixir.PhoenixGenApi.Relay"
#define SERVER "Elixir.PhoenixGenApi.RelayServer"

/* All arguments are binaries; others end in function_clause. */
static bool read_ids(const struct rpc_call *call, struct slice ids[3])
{
    for (unsigned i = 0; i < call->argc; i++)
        if (!term_as_binary(call->argv[i], &ids[i]))
            return false;
    return true;
}

/* ok, {ok, active}, {error, not_found}... */
static enum rpc_outcome answer(enum relay_answer a, struct buf *out)
{
    if (a == RELAY_OK)
        return rpc_put_atom(out, "ok");
    rpc_put_pair(out, relay_is_error(a) ? "error" : "ok", relay_words[a]);
    return RPC_RETURN;
}

static struct relay *rules(void *api)
{
    return relay_groups_rules(((struct relay_api *)api)->groups);
}

/* ---- groups -------------------------------------------------------------------------------------------- */

/* A pid, or nil: nothing connects him. */
static bool read_process(struct slice term, struct relay_process *p)
{
    struct term_reader r = term_reader(term);
    *p = (struct relay_process){.pid = term_is_nil(term) ? SLICE_NONE : term};
    return term_is_nil(term) || term_peek(&r) == TERM_PID;
}

static bool read_type(struct slice term, enum relay_type *type)
{
    for (*type = RELAY_PUBLIC; *type < RELAY_TYPES; ++*type)
        if (term_is_atom(term, relay_type_names[*type]))
            return true;
    return false;
}

static enum rpc_outcome create_group(void *api, const struct rpc_call *call, struct buf *out)
{
    struct relay_new new = {.client = 0};
    struct relay_process p;
    struct slice group, user;
    if (!term_as_binary(call->argv[0], &group) || !read_type(call->argv[1], &new.type) ||
        !term_as_binary(call->argv[2], &user) || !read_process(call->argv[3], &p))
        return RPC_ERROR;
    return answer(relay_groups_create(((struct relay_api *)api)->groups, group, &new, user, p), out);
}

static enum rpc_outcome join_group(void *api, const struct rpc_call *call, struct buf *out)
{
    struct relay_process p;
    struct slice group, user;
    if (!term_as_binary(call->argv[0], &group) || !term_as_binary(call->argv[1], &user) ||
        !read_process(call->argv[2], &p))
        return RPC_ERROR;
    return answer(relay_groups_join(((struct relay_api *)api)->groups, group, user, p), out);
}

static enum rpc_outcome delete_group(void *api, const struct rpc_call *call, struct buf *out)
{
    struct slice id[3] = {SLICE_NONE, SLICE_NONE};
    return read_ids(call, id) ? answer(relay_delete(rules(api), id[0], id[1]), out) : RPC_ERROR;
}

static enum rpc_outcome leave_group(void *api, const struct rpc_call *call, struct buf *out)
{
    struct slice id[3];
    return read_ids(call, id) ? answer(relay_leave(rules(api), id[0], id[1]), out) : RPC_ERROR;
}

static enum rpc_outcome accept_member(void *api, const struct rpc_call *call, struct buf *out)
{
    struct slice id[3];
    return read_ids(call, id) ? answer(relay_accept(rules(api), id[0], id[1], id[2]), out) : RPC_ERROR;
}

static enum rpc_outcome mute_member(void *api, const struct rpc_call *call, struct buf *out)
{
    struct slice id[3];
    return read_ids(call, id) ? answer(relay_mute(rules(api), id[0], id[1], id[2]), out) : RPC_ERROR;
}

static enum rpc_outcome unmute_member(void *api, const struct rpc_call *call, struct buf *out)
{
    struct slice id[3];
    return read_ids(call, id) ? answer(relay_unmute(rules(api), id[0], id[1], id[2]), out) : RPC_ERROR;
}

/* ---- get_group_info ------------------------------------------------------------------------------------ */

/* {ok, Info} under way: the members of a large group are written in pieces. */
struct group_info {
    struct list node;
    struct relay_api *api;
    handle_t waiter;
    handle_t group; /* whose members `out` has so far */
    struct timer timer;
    struct term_list_mark members;
    uint32_t at; /* in the table of all members */
    struct buf out;
    size_t len;
    char id[];
};

static void info_free(struct group_info *i)
{
    timer_disarm(i->api->timers, &i->timer);
    list_remove(&i->node);
    buf_fini(&i->out);
    free(i);
}

/* False: these were all. */
static bool put_members(struct relay *r, const struct relay_group *g, uint32_t *at, uint32_t max, struct term_list_mark *map,
                        struct buf *out)
{
    for (; max > 0; max--) {
        const struct relay_member *m = slots_next(&r->members, at, NULL);
        if (!m)
            return false;
        if (m->group != g || !m->there)
            continue;
        relay_put_member(m, false, out);
        map->count++;
    }
    return true;
}

static void put_info_begin(const struct relay_group *g, struct term_list_mark *members, struct buf *out)
{
    term_put_tagged(out, "ok", 2);
    relay_put_info_head(g, out);
    *members = term_map_open(out);
}

/* Another group may have taken the id since the last turn. Its members must not follow those of the old one: a user of
 * both would be a repeated key, which the caller's node cannot decode. */
static void follow_group(struct group_info *i, const struct relay_group *g)
{
    if (g->self == i->group)
        return;
    i->group = g->self;
    i->at = 0;
    buf_reset(&i->out);
    put_info_begin(g, &i->members, &i->out);
}

static void on_next_members(struct timer *t)
{
    enum { AT_ONCE = 500 };
    struct group_info *i = container_of(t, struct group_info, timer);
    struct relay *r = rules(i->api);
    const struct relay_group *g = relay_group(r, slice_make(i->id, i->len));
    if (g)
        follow_group(i, g);
    if (g && buf_ok(&i->out) && put_members(r, g, &i->at, AT_ONCE, &i->members, &i->out) &&
        timer_arm_in(i->api->timers, t, 0) == BG_OK)
        return;
    if (!g) {
        buf_reset(&i->out);
        (void)answer(RELAY_NOT_FOUND, &i->out);
    } else {
        term_map_close(&i->out, &i->members);
    }
    bool whole = buf_ok(&i->out);
    rpc_later_answer(i->api->later, i->waiter, whole ? RPC_RETURN : RPC_EXIT,
                     whole ? buf_slice(&i->out) : SLICE_LIT("w\14system_limit"));
    info_free(i);
}

static void on_info_unwanted(void *owner, handle_t waiter)
{
    (void)waiter;
    info_free(owner);
}

static enum rpc_outcome info_later(struct relay_api *a, const struct rpc_call *call, const struct relay_group *g,
                                   struct buf *out)
{
    static const struct rpc_waiter_ops ops = {.gone = on_info_unwanted};
    struct group_info *i = calloc(1, sizeof(*i) + g->len);
    if (i) {
        *i = (struct group_info){.api = a, .timer = {.fn = on_next_members}, .len = g->len};
        memcpy(i->id, g->id, g->len);
        buf_init(&i->out, 0);
        list_init(&i->node);
        i->waiter = rpc_later_begin(a->later, call, &ops, i);
    }
    if (!i || i->waiter == HANDLE_NONE) {
        free(i);
        term_put_atom(out, "system_limit");
        return RPC_EXIT;
    }
    list_append(&a->infos, &i->node);
    (void)timer_arm_in(a->timers, &i->timer, 0);
    return RPC_LATER;
}

static enum rpc_outcome info(void *api, const struct rpc_call *call, struct buf *out)
{
    enum { MEMBERS_NOW_MAX = 1000 };
    const struct relay_member *m;
    struct term_list_mark members;
    struct slice id;
    if (!term_as_binary(call->argv[0], &id))
        return RPC_ERROR;
    const struct relay_group *g = relay_group(rules(api), id);
    if (!g)
        return answer(RELAY_NOT_FOUND, out);
    if (g->members > MEMBERS_NOW_MAX && call->shape != RPC_SHAPE_NOW)
        return info_later(api, call, g, out);
    put_info_begin(g, &members, out);
    for (size_t pos = 0; (m = map_next(&g->users, &pos, NULL)) != NULL;) {
        if (!m->there)
            continue;
        relay_put_member(m, false, out);
        members.count++;
    }
    term_map_close(out, &members);
    return RPC_RETURN;
}

/* ---- messages ------------------------------------------------------------------------------------------ */

/* As JSON; false for what is none, as a tuple. */
static bool put_json(struct slice term, struct buf *json)
{
    const struct term_to_json_options open = {.open = true};
    if (term.len == 0)
        buf_puts(json, "null");
    return (term.len == 0 || term_to_json(term, json, &open, NULL) == BG_OK) && buf_ok(json);
}

/* The value under a text, as a client's argument has it. */
static struct slice arg(struct slice args, const char *name)
{
    struct term_reader r = term_reader(args);
    struct slice key, value, text;
    uint32_t n;
    if (term_read_map(&r, &n) != BG_OK)
        return SLICE_NONE;
    for (; n > 0 && term_skip(&r, &key) == BG_OK && term_skip(&r, &value) == BG_OK; n--)
        if (term_as_binary(key, &text) && slice_is(text, name))
            return value;
    return SLICE_NONE;
}

static struct slice field(struct slice request, const char *name)
{
    struct slice value;
    return term_map_get(request, name, &value) ? value : SLICE_NONE;
}

static const char *send_message(struct relay_groups *rg, struct relay_message *m, struct slice message, uint32_t *recipients)
{
    struct buf json;
    buf_init(&json, 0);
    const char *no = "Message is no JSON";
    if (put_json(message, &json)) {
        m->message = buf_slice(&json);
        no = relay_groups_send(rg, m, recipients);
    }
    buf_fini(&json);
    return no;
}

/* handle_relay(Request, FunConfig): any map will do for the request. */
static enum rpc_outcome handle_relay(void *api, const struct rpc_call *call, struct buf *out)
{
    struct slice request = call->argv[0], args = field(request, "args");
    struct relay_message m = {.user = SLICE_LIT("")};
    struct response resp = {.error = SLICE_NONE};
    uint32_t recipients = 0;
    struct buf id, result;
    buf_init(&id, 0);
    buf_init(&result, 0);
    if (!put_json(field(request, "request_id"), &id)) {
        buf_fini(&id);
        buf_puts(&id, "null");
    }
    m.request_id = buf_slice(&id);
    bool named = term_as_binary(arg(args, "group_id"), &m.group),
         known = term_as_binary(field(request, "user_id"), &m.user);
    const char *no = !named  ? "Group not found"
                     : !known ? "Not a member of this group"
                              : send_message(((struct relay_api *)api)->groups, &m, arg(args, "message"), &recipients);
    if (no)
        resp.error = slice_str(no);
    relay_put_sent(recipients, &result);
    resp.result_term = no ? SLICE_NONE : buf_slice(&result);
    response_put_term(out, m.request_id, &resp);
    buf_fini(&result);
    buf_fini(&id);
    return RPC_RETURN;
}

/* 'Elixir.Beamgate':relay(Group, FromUser, Message): from somebody who need be no member. */
static enum rpc_outcome relay(void *api, const struct rpc_call *call, struct buf *out)
{
    struct relay_api *a = api;
    struct relay_message m = {.request_id = SLICE_LIT("null"), .any_sender = true};
    uint32_t recipients = 0;
    if (!term_as_binary(call->argv[0], &m.group) || !term_as_binary(call->argv[1], &m.user))
        return RPC_ERROR;
    if (!config_allows(a->config, "relay"))
        return rpc_put_error(out, "admin_action_denied");
    if (!relay_group(rules(api), m.group))
        return rpc_put_error(out, "not_found");
    if (send_message(a->groups, &m, call->argv[2], &recipients))
        return rpc_badarg(out);
    term_put_tagged(out, "ok", 2);
    term_put_uint(out, recipients);
    return RPC_RETURN;
}

/* ---- status -------------------------------------------------------------------------------------------- */

enum { GROUPS_SHOWN_MAX = 1000 }; /* all are counted */

/* */
static enum rpc_outcome status(void *api, const struct rpc_call *call, struct buf *out)
{
    const struct relay *r = rules(api);
    const struct relay_group *g;
    uint32_t pos = 0;
    (void)call;
    term_put_map(out, 4);
    pair_atom(out, "status", "ok");
    pair_uint(out, "group_count", r->count);
    pair_uint(out, "monitored_memberships", relay_groups_connections(((struct relay_api *)api)->groups));
    pair_key(out, "groups");
    struct term_list_mark list = term_list_open(out);
    for (; list.count < GROUPS_SHOWN_MAX && (g = relay_next_group(r, &pos)) != NULL; list.count++) {
        term_put_map(out, 4);
        pair_binary(out, "group_id", relay_group_id(g));
        pair_atom(out, "group_type", relay_type_names[g->type]);
        pair_uint(out, "member_count", g->members);
        pair_uint(out, "active_count", g->active);
    }
    term_list_close(out, &list);
    return RPC_RETURN;
}

static enum rpc_outcome table(void *api, const struct rpc_call *call, struct buf *out)
{
    (void)api;
    (void)call;
    return rpc_put_atom(out, "phoenix_gen_api_relay_groups");
}

#define BOTH(function, arity, fn) {RELAY, function, arity, fn}, {SERVER, function, arity, fn}

static const struct rpc_entry entries[] = {
    BOTH("create_group", 4, create_group),
    BOTH("delete_group", 1, delete_group),
    BOTH("delete_group", 2, delete_group),
    BOTH("get_group_info", 1, info),
    BOTH("join_group", 3, join_group),
    BOTH("leave_group", 2, leave_group),
    BOTH("accept_member", 3, accept_member),
    BOTH("mute_member", 3, mute_member),
    BOTH("unmute_member", 3, unmute_member),
    BOTH("handle_relay", 2, handle_relay),
    BOTH("table", 0, table),
    {SERVER, "status", 0, status},
    {"Elixir.Beamgate", "relay", 3, relay},
};

void rpc_relay_end(struct relay_api *a)
{
    while (a->infos.next && !list_empty(&a->infos))
        info_free(container_of(a->infos.next, struct group_info, node));
}

struct rpc_group rpc_relay(struct relay_api *a)
{
    list_init(&a->infos);
    return (struct rpc_group){entries, ARRAY_SIZE(entries), a};
}
