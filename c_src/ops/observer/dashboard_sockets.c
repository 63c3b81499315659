/*
 * dashboard_sockets.c: the Sockets page, and the window of a socket. Clients are found by their processes, since a walk
 * over those can go on in a later turn.
 */
#include "dashboard_internal.h"

#include "base/text.h"

enum { BY_MODULE, BY_STATE, BY_TYPE, BY_SENT, BY_RECEIVED, BY_LOCAL, BY_FOREIGN };
static const char *const columns[] = {[BY_MODULE] = "module",
                                      [BY_STATE] = "state",
                                      [BY_TYPE] = "type",
                                      [BY_SENT] = "send_oct",
                                      [BY_RECEIVED] = "recv_oct",
                                      [BY_LOCAL] = "local_address",
                                      [BY_FOREIGN] = "foreign_address",
                                      NULL};

/* The dashboard's words. */
static const char *state_of(const struct port *p)
{
    return p->is_listener ? "LISTEN" : "CONNECTED";
}

static void address_text(const struct end *e, char text[END_TEXT_MAX])
{
    observer_end_text(e, text);
    if (!text[0])
        slice_cstr(SLICE_LIT("*:*"), text, END_TEXT_MAX);
}

static void put_address(struct buf *row, const char *key, const struct end *e)
{
    char text[END_TEXT_MAX];
    address_text(e, text);
    prop_key(row, key);
    term_put_text(row, text);
}

/* The list takes the owner as a pid, and the window as a link. */
static void put_row(const struct observer *o, struct buf *row, const struct port *p,
                    void (*put_owner)(const struct observer *o, struct buf *out, handle_t p))
{
    term_put_list(row, 9);
    prop_key(row, "port");
    observer_put_port_id(o, row, p->id);
    prop_key(row, "module");
    term_put_text(row, p->name);
    prop_key(row, "state");
    term_put_text(row, state_of(p));
    prop_atom(row, "type", "stream");
    prop_uint(row, "send_oct", p->output);
    prop_uint(row, "recv_oct", p->input);
    put_address(row, "local_address", &p->local);
    put_address(row, "foreign_address", &p->remote);
    prop_key(row, "connected");
    put_owner(o, row, p->owner);
    term_put_nil(row);
}

/* Gives fn the listeners and links at first, and then the clients among the next processes. */
static bool step_through_ports(struct dashboard_list *l, observer_port_fn *fn)
{
    const struct observer *o = l->dashboard->observer;
    struct edge_client client;
    if (!l->has_begun)
        observer_each_own_port(o, fn, l);
    for (unsigned i = 0; i < DASHBOARD_STEP; i++) {
        const handle_t p = process_next(o->processes, &l->position);
        if (p == HANDLE_NONE || !o->facts->edge)
            return false;
        if (edge_client_of(o->facts->edge, p, &client)) {
            const struct port port = observer_client_port(o, &client);
            fn(l, &port);
        }
    }
    return true;
}

/* ---- the list ---- */

static struct dashboard_key key_of(const struct port *p, unsigned column)
{
    struct dashboard_key key = {0};
    if (column == BY_SENT || column == BY_RECEIVED)
        key.number = column == BY_SENT ? p->output : p->input;
    else if (column == BY_LOCAL || column == BY_FOREIGN)
        address_text(column == BY_LOCAL ? &p->local : &p->remote, key.text);
    else if (column == BY_MODULE || column == BY_STATE)
        slice_cstr(slice_str(column == BY_MODULE ? p->name : state_of(p)), key.text, sizeof(key.text));
    return key;
}

/* Behind a reverse proxy, only the owner knows the client's address. */
static bool is_found(struct dashboard_list *l, const struct port *p)
{
    char local[END_TEXT_MAX], foreign[END_TEXT_MAX];
    if (l->query.search.len == 0)
        return true;
    if (dashboard_names_user(l))
        return dashboard_finds_user(l, p->owner);
    const struct process_row owner = process_row(l->dashboard->observer->processes, p->owner);
    address_text(&p->local, local);
    address_text(&p->remote, foreign);
    l->text.len = 0;
    buf_printf(&l->text, "%s\n%s\n%s\n%s", p->name, local, foreign, owner.about);
    return dashboard_finds(l, buf_slice(&l->text)) || dashboard_finds_user(l, p->owner);
}

/* Without a search and in the default order, the kernel is asked only about the rows that are shown. */
static void offer(void *list, const struct port *known)
{
    struct dashboard_list *l = list;
    const unsigned column = l->query.column;
    const bool sorts_by_kernel = column != BY_MODULE && column != BY_STATE && column != BY_TYPE;
    const bool asks_first = sorts_by_kernel || l->query.search.len > 0;
    struct port p = *known;
    if (asks_first)
        observer_ask_kernel(&p);
    if (!is_found(l, &p))
        return;
    const struct dashboard_key key = key_of(&p, column);
    struct buf *row = dashboard_list_offer(l, &key);
    if (!row)
        return;
    if (!asks_first)
        observer_ask_kernel(&p);
    put_row(l->dashboard->observer, row, &p, observer_put_pid);
}

static bool step_list(struct dashboard_list *l)
{
    return step_through_ports(l, offer);
}

enum rpc_outcome dashboard_sockets(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const struct dashboard_list_kind kind = {.columns = columns, .step = step_list};
    return dashboard_list_call(ctx, &kind, call, out);
}

/* ---- the window: a list of at most one row, since nothing finds a client by its number ---- */

static void offer_if_wanted(void *list, const struct port *known)
{
    struct dashboard_list *l = list;
    struct buf *row = known->id == l->query.subject ? dashboard_list_offer(l, &(struct dashboard_key){0}) : NULL;
    if (!row)
        return;
    struct port p = *known;
    observer_ask_kernel(&p);
    put_row(l->dashboard->observer, row, &p, dashboard_put_process_link);
}

static bool step_window(struct dashboard_list *l)
{
    return step_through_ports(l, offer_if_wanted) && l->count == 0;
}

static void put_window(const struct dashboard_list *l, struct buf *out)
{
    if (l->count == 0) {
        term_put_atom(out, "error");
        return;
    }
    prop_key(out, "ok");
    term_put_raw(out, dashboard_list_row(l, 0));
}

enum rpc_outcome dashboard_socket_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const struct dashboard_list_kind kind = {.step = step_window, .put_answer = put_window};
    struct dashboard *d = ctx;
    uint32_t id;
    if (!observer_read_port_id(d->observer, call->argv[0], &id))
        return rpc_put_atom(out, "error");
    return dashboard_list_begin(d, &kind, &(struct dashboard_query){.limit = 1, .subject = id}, call, out);
}
