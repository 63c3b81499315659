/*
 * observer_ports.c: sockets as Erlang ports and as sockets, for those two tabs (D-1500, D-21): the listeners, the
 * links to other nodes, the clients' WebSockets. Addresses and byte counters of clients come from the kernel
 * (TCP_INFO) when they are asked for, so a connection pays nothing for being visible.
 */
#include "observer_internal.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "system/tcp_bytes.h"

/* 28 bits make a port's number. A client's is what the log calls it (conn=N) and 100000. */
enum { NEW_PORT_EXT = 89, LINK_PORT_BASE = 0x10, CLIENT_PORT_BASE = 100000 };
enum { CLIENT_PORTS = (1 << 28) - CLIENT_PORT_BASE };

typedef void put_port_fn(const struct observer *o, struct buf *b, const struct port *p);

void observer_put_port_id(const struct observer *o, struct buf *b, uint32_t id)
{
    uint8_t number[8];
    buf_putc(b, NEW_PORT_EXT);
    term_put_atom(b, o->facts->self->name);
    put_be32(number, id);
    put_be32(number + 4, o->facts->self->creation);
    buf_add(b, number, sizeof(number));
}

bool observer_read_port_id(const struct observer *o, struct slice term, uint32_t *id)
{
    enum { V4_PORT_EXT = 120, CREATION_BYTES = 4 };
    struct slice node;
    if (term_kind(term) != TERM_PORT)
        return false;
    uint8_t tag = (uint8_t)term.ptr[0];
    struct term_reader r = term_reader(slice_make(term.ptr + 1, term.len - 1));
    if ((tag != NEW_PORT_EXT && tag != V4_PORT_EXT) || term_read_atom(&r, &node) != BG_OK)
        return false;
    uint64_t number = tag == V4_PORT_EXT ? get_be64(r.p) : get_be32(r.p);
    *id = (uint32_t)number;
    return number == *id && slice_is(node, o->facts->self->name) &&
           get_be32(r.end - CREATION_BYTES) == o->facts->self->creation;
}

/* ---- the Ports tab --------------------------------------------------------------------------------------- */

/* {Key, {A, B, C, D}} or IPv6's eight numbers, then {PortKey, Number}. */
static void put_end(struct buf *b, const char *address_key, const char *port_key, const struct end *e)
{
    bool v4 = ip_is_v4(&e->ip);
    if (e->port == 0)
        return;
    prop_key(b, address_key);
    term_put_tuple(b, v4 ? 4 : 8);
    for (unsigned i = v4 ? 12 : 0; i < 16; i += v4 ? 1 : 2)
        term_put_uint(b, v4 ? e->ip.bytes[i] : get_be16(e->ip.bytes + i));
    prop_uint(b, port_key, e->port);
}

/* What its window tells of a tcp_inet. */
static void put_inet(struct buf *b, const struct port *p)
{
    struct term_list_mark m = term_list_open(b);
    prop_key(b, "statistics");
    term_put_list(b, 3);
    prop_uint(b, "recv_oct", p->input);
    prop_uint(b, "send_oct", p->output);
    prop_uint(b, "send_pend", p->queued);
    term_put_nil(b);
    put_end(b, "local_address", "local_port", &p->local);
    put_end(b, "remote_address", "remote_port", &p->remote);
    term_list_end(b, m);
}

/* Only of a tcp_inet the window tells addresses and bytes, so what it is goes as its registered name. */
static void put_port(const struct observer *o, struct buf *b, const struct port *p)
{
    struct term_list_mark m = term_list_open(b);
    if (p->name)
        prop_atom(b, "registered_name", p->name);
    prop_key(b, "port_id");
    observer_put_port_id(o, b, p->id);
    prop_uint(b, "id", p->id);
    prop_key(b, "name");
    term_put_string(b, p->rest ? p->rest : "tcp_inet");
    prop_key(b, "connected");
    observer_put_pid(o, b, p->owner);
    prop_uint(b, "queue_size", p->queued);
    prop_uint(b, "memory", p->queued);
    prop_atom(b, "parallelism", "false");
    prop_atom(b, "locking", "false");
    prop_key(b, "inet");
    put_inet(b, p);
    term_list_end(b, m);
}

/* ---- the Sockets tab ------------------------------------------------------------------------------------- */

static void put_string_pair(struct buf *b, const char *key, const char *text)
{
    pair_key(b, key);
    term_put_string(b, text);
}

void observer_end_text(const struct end *e, char text[END_TEXT_MAX])
{
    char ip[IP_TEXT_MAX];
    ip_text(&e->ip, ip);
    text[0] = '\0';
    if (e->port)
        snprintf(text, END_TEXT_MAX, ip_is_v4(&e->ip) ? "%s:%u" : "[%s]:%u", ip, e->port);
}

static void put_end_text(struct buf *b, const char *key, const struct end *e)
{
    char text[END_TEXT_MAX];
    observer_end_text(e, text);
    put_string_pair(b, key, text);
}

/* The map that observer_backend:get_socket_list/0 makes of a socket of OTP's module socket. */
static void put_socket(const struct observer *o, struct buf *b, const struct port *p)
{
    static const char *const empty[] = {"rstates", "wstates", "monitored_by", "options"};
    char id[32];
    snprintf(id, sizeof(id), "#Socket<0.%u>", p->id);
    term_put_map(b, 11 + ARRAY_SIZE(empty));
    pair_key(b, "id");
    observer_put_port_id(o, b, p->id);
    put_string_pair(b, "id_str", p->rest ? p->rest : id);
    pair_atom(b, "kind", "plain");
    pair_key(b, "fd");
    term_put_int(b, p->fd);
    pair_key(b, "owner");
    observer_put_pid(o, b, p->owner);
    pair_atom(b, "domain", ip_is_v4(p->local.port ? &p->local.ip : &p->remote.ip) ? "inet" : "inet6");
    pair_atom(b, "type", "stream");
    pair_atom(b, "protocol", "tcp");
    put_end_text(b, "laddress", &p->local);
    put_end_text(b, "raddress", &p->remote);
    pair_key(b, "statistics");
    term_put_list(b, 2);
    prop_uint(b, "read_byte", p->input);
    prop_uint(b, "write_byte", p->output);
    term_put_nil(b);
    for (size_t i = 0; i < ARRAY_SIZE(empty); i++) {
        pair_key(b, empty[i]);
        term_put_nil(b);
    }
}

/* ---- the sockets --------------------------------------------------------------------------------------- */

/* The rows under way, which are called back for. */
struct rows {
    const struct observer *o;
    struct buf *out;
    put_port_fn *put;
    struct term_list_mark mark;
};

static void add(void *rows, const struct port *p)
{
    struct rows *r = rows;
    r->put(r->o, r->out, p);
    r->mark.count++;
}

/* What cannot be read, such as the address of a listener that is a name, is all zero. */
static struct end end_at(const char *host, size_t len, uint16_t port)
{
    struct end e = {.port = port};
    if (ip_parse(slice_make(host, len), &e.ip) != BG_OK)
        e.ip = (struct ip_address){{0}};
    return e;
}

static void give_listeners(const struct observer *o, observer_port_fn *fn, void *ctx)
{
    const struct facts *f = o->facts;
    const char *address = f->config->node.listen_address ? f->config->node.listen_address : "0.0.0.0";
    fn(ctx, &(struct port){.id = 1, .fd = -1, .name = "nodes", .is_listener = true, .owner = o->part[PART_CLUSTER],
                           .local = end_at(address, strlen(address), cluster_port(f->cluster))});
    for (uint32_t i = 0; f->edge && i <= f->config->listeners_count; i++) {
        address = config_listener(f->config, i).address;
        fn(ctx, &(struct port){.id = 2 + i, .fd = -1, .name = "clients", .is_listener = true,
                               .owner = o->part[PART_CLIENTS],
                               .local = end_at(address, strlen(address), edge_port(f->edge, i))});
    }
}

/* From 127.0.0.1:4711 or [::1]:4711. */
static struct end end_of_link(const char *text)
{
    const char *colon = strrchr(text, ':');
    bool v6 = text[0] == '[';
    if (!colon)
        return (struct end){.port = 0};
    return end_at(text + v6, (size_t)(colon - text) - 2 * v6, (uint16_t)strtoul(colon + 1, NULL, 10));
}

void observer_each_own_port(const struct observer *o, observer_port_fn *fn, void *ctx)
{
    struct dist_link *l;
    if (!o->facts->cluster)
        return;
    give_listeners(o, fn, ctx);
    for (uint32_t pos = 0; (l = cluster_next_link(o->facts->cluster, &pos)) != NULL;) {
        struct dist_link_stats st;
        char node[NODE_NAME_MAX + 1];
        dist_link_stats(l, &st);
        fn(ctx, &(struct port){.id = LINK_PORT_BASE + handle_index(dist_link_handle(l)),
                               .fd = -1,
                               .name = slice_cstr(dist_link_node(l), node, sizeof(node)),
                               .owner = observer_link_process(o, l),
                               .input = st.bytes_in,
                               .output = st.bytes_out,
                               .queued = st.queued_bytes,
                               .remote = end_of_link(st.address)});
    }
}

/* Of what getsockname() or getpeername() returned. */
static struct end end_of_socket(int rc, const struct sockaddr_storage *a)
{
    struct end e = {.port = 0};
    if (rc != 0 || (a->ss_family != AF_INET && a->ss_family != AF_INET6))
        return e;
    e.ip = ip_of_socket((const struct sockaddr *)a);
    e.port = ntohs(a->ss_family == AF_INET ? ((const struct sockaddr_in *)a)->sin_port
                                           : ((const struct sockaddr_in6 *)a)->sin6_port);
    return e;
}

struct port observer_client_port(const struct observer *o, const struct edge_client *c)
{
    return (struct port){.id = CLIENT_PORT_BASE + c->id % CLIENT_PORTS,
                         .fd = c->fd,
                         .name = c->transport,
                         .owner = c->process != HANDLE_NONE ? c->process : o->part[PART_CLIENTS],
                         .queued = c->unsent_bytes};
}

void observer_ask_kernel(struct port *p)
{
    struct sockaddr_storage local, remote;
    socklen_t local_len = sizeof(local), remote_len = sizeof(remote);
    if (p->fd < 0)
        return;
    struct tcp_bytes bytes = tcp_bytes(p->fd);
    p->input = bytes.received;
    p->output = bytes.acknowledged;
    p->local = end_of_socket(getsockname(p->fd, (struct sockaddr *)&local, &local_len), &local);
    p->remote = end_of_socket(getpeername(p->fd, (struct sockaddr *)&remote, &remote_len), &remote);
}

static void add_client(void *ctx, const struct edge_client *c)
{
    struct rows *r = ctx;
    struct port p = observer_client_port(r->o, c);
    observer_ask_kernel(&p);
    add(r, &p);
}

/* A list that is cut says so; by its number that row is the first. */
static enum rpc_outcome put_list(const struct observer *o, struct buf *out, put_port_fn *put)
{
    struct rows r = {.o = o, .out = out, .put = put, .mark = term_list_open(out)};
    const struct facts *f = o->facts;
    char rest[64];
    observer_each_own_port(o, add, &r);
    uint32_t shown = f->edge ? edge_next_clients(f->edge, 0, PORTS_SHOWN, add_client, &r) : 0;
    uint64_t all = f->metrics->value[METRIC_CLIENT_CONNECTED];
    if (shown == PORTS_SHOWN && all > shown) {
        snprintf(rest, sizeof(rest), "%llu clients more", (unsigned long long)(all - shown));
        add(&r, &(struct port){.fd = -1, .rest = rest, .owner = o->part[PART_CLIENTS]});
    }
    term_list_close(out, &r.mark);
    return RPC_RETURN;
}

enum rpc_outcome observer_port_list(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    return put_list(ctx, out, put_port);
}

enum rpc_outcome observer_socket_list(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    return put_list(ctx, out, put_socket);
}

/* All of them are TCP; by address family they are not counted. */
enum rpc_outcome observer_socket_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const char *const counters[] = {"num_sockets", "num_tstreams", "num_ptcp"};
    const struct observer *o = ctx;
    struct term_list_mark m = term_list_open(out);
    (void)call;
    for (size_t i = 0; i < ARRAY_SIZE(counters); i++)
        prop_uint(out, counters[i], usage_sockets(o->facts));
    prop_uint(out, "num_monitors", 0);
    term_list_end(out, m);
    return RPC_RETURN;
}
