/*
 * address_scan.c: finds nodes at the addresses of DNS names. A target is an address with a port, at which either an
 * epmd or a node listens. Each has its own connection and timeout, so that none waits for another. Targets are only
 * queued to spread the cost of opening a thousand connections over several turns of the loop.
 */
#include "cluster/discovery/address_scan.h"

#include <ifaddrs.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/map.h"
#include "cluster/dist/epmd.h"
#include "cluster/dist/host_lookup.h"
#include "cluster/dist/node_probe.h"

enum { TARGETS_MAX = 4096, NAMES_PER_EPMD = 256, STARTS_PER_TURN = 32, ADDRESS_TEXT = INET6_ADDRSTRLEN + 8 };

struct target {
    struct address_scan *scan;
    char address[ADDRESS_TEXT]; /* the key */
    struct node_place place;
    bool is_epmd;
    bool is_self;
    bool has_refused; /* in the last probe */
    uint64_t listed_us;
    struct list queued;
    struct epmd_lookup *question;
    struct timer deadline; /* of the question */
    struct node_probe probe;
    char node[NODE_NAME_MAX + 1]; /* who answered last; empty if nobody did */
};

struct dns_name {
    struct address_scan *scan;
    struct list item;
    struct host_lookup lookup;
    bool is_asked;
    bool has_address; /* in the answer to the last question */
    bool has_failed;  /* whether the last answer had no address */
    uint64_t asked_us;
    uint64_t valid_us; /* when the last question was asked that a name server has answered; 0: none has */
    struct log_repeat failing;
    char text[];
};

struct address_scan {
    struct scan_options o;
    struct host_lookups *hosts;
    struct list names;
    uint16_t port;
    struct map targets;
    struct list queue;
    struct timer next_turn;
};

/* The timers' clock is that of before the loop waited. */
static void update_now(const struct address_scan *s)
{
    uint64_t now = clock_now_us();
    if (now > s->o.timers->now_us)
        s->o.timers->now_us = now;
}

/* Targets */

static void format_address(const struct node_place *place, char *text)
{
    (void)snprintf(text, ADDRESS_TEXT, strchr(place->ip, ':') ? "[%s]:%u" : "%s:%u", place->ip, place->port);
}

static bool ip_of(const struct sockaddr *address, struct node_place *place)
{
    return address && uv_ip_name(address, place->ip, sizeof(place->ip)) == 0;
}

/* Gateways may stand under the same DNS name as the nodes, and listen on the same port. */
static bool is_own_listener(const struct address_scan *s, const struct node_place *place)
{
    struct ifaddrs *all = NULL;
    if (place->port != cluster_port(s->o.cluster) || getifaddrs(&all) != 0)
        return false;
    bool own = false;
    for (const struct ifaddrs *it = all; it && !own; it = it->ifa_next) {
        struct node_place here;
        own = ip_of(it->ifa_addr, &here) && strcmp(here.ip, place->ip) == 0;
    }
    freeifaddrs(all);
    return own;
}

static void end_question(struct target *t)
{
    timer_disarm(t->scan->o.timers, &t->deadline);
    epmd_lookup_cancel(t->question);
    t->question = NULL;
}

static void target_free(struct target *t)
{
    end_question(t);
    node_probe_cancel(&t->probe);
    list_remove(&t->queued);
    map_del(&t->scan->targets, slice_str(t->address));
    free(t);
}

static bool is_busy(const struct target *t)
{
    return t->question || t->probe.link || list_linked(&t->queued);
}

static void fail(struct target *t, const char *why)
{
    const struct scan_events *e = &t->scan->o.events;
    t->node[0] = '\0';
    e->failed(e->ctx, t->address, why, t->is_epmd ? "nodes without epmd need discovery.port" : NULL);
}

static void tell_node(const struct target *t)
{
    const struct scan_events *e = &t->scan->o.events;
    e->node(e->ctx, slice_str(t->node), t->address, &t->place);
}

static void on_probed(struct node_probe *probe, const struct probe_result *result)
{
    struct target *t = container_of(probe, struct target, probe);
    const struct scan_events *e = &t->scan->o.events;
    const bool refuses_again = result->is_refused && t->has_refused;
    t->has_refused = result->is_refused;
    if (result->is_refused) {
        t->node[0] = '\0';
        if (refuses_again) /* A node that stops at that moment ends one handshake too. */
            e->refused(e->ctx, t->address, result->why);
        return;
    }
    if (!result->node) {
        if (result->why)
            fail(t, result->why);
        return;
    }
    slice_cstr(slice_str(result->node), t->node, sizeof(t->node));
    t->place.creation = result->creation;
    tell_node(t);
}

static void on_deadline(struct timer *timer)
{
    struct target *t = container_of(timer, struct target, deadline);
    end_question(t);
    fail(t, "its epmd does not answer in time");
}

static struct target *target_new(struct address_scan *s, const struct node_place *place, bool is_epmd)
{
    struct target *t = s->targets.count < TARGETS_MAX ? calloc(1, sizeof(*t)) : NULL;
    if (!t)
        return NULL;
    *t = (struct target){.scan = s, .place = *place, .is_epmd = is_epmd};
    t->deadline.fn = on_deadline;
    t->probe.fn = on_probed;
    list_init(&t->queued);
    format_address(place, t->address);
    if (map_put(&s->targets, slice_str(t->address), t) == BG_OK)
        return t;
    free(t);
    return NULL;
}

/* A source lists this place, so it is visited in the next turns of the loop. */
static void on_listed(struct address_scan *s, const struct node_place *place, bool is_epmd)
{
    char address[ADDRESS_TEXT];
    format_address(place, address);
    struct target *t = map_get(&s->targets, slice_str(address));
    if (!t)
        t = target_new(s, place, is_epmd);
    if (!t) {
        s->o.events.failed(s->o.events.ctx, address, "there is no room for more addresses", NULL);
        return;
    }
    t->listed_us = s->o.timers->now_us;
    if (is_busy(t) || t->is_epmd != is_epmd)
        return;
    list_append(&s->queue, &t->queued);
    if (!timer_armed(&s->next_turn))
        timer_arm_in(s->o.timers, &s->next_turn, 0);
}

/* Visits */

static void on_names(void *ctx, int rc, struct slice names, const char *why)
{
    struct target *t = ctx;
    struct address_scan *s = t->scan;
    struct node_place place = t->place;
    struct slice alive;
    update_now(s);
    t->question = NULL;
    end_question(t);
    if (rc != BG_OK) {
        fail(t, why);
        return;
    }
    for (unsigned n = 0; n < NAMES_PER_EPMD && epmd_next_name(&names, &alive, &place.port) == BG_OK; n++) {
        if (node_registry_fits_alive(s->o.registry, alive)) {
            on_listed(s, &place, false);
        } else if (place.port != cluster_port(s->o.cluster) || !is_own_listener(s, &place)) {
            char address[ADDRESS_TEXT];
            format_address(&place, address);
            s->o.events.other(s->o.events.ctx, alive, address);
        }
    }
}

static void ask_epmd(struct target *t, const struct sockaddr *address)
{
    const struct scan_options *o = &t->scan->o;
    t->question = epmd_names_new(o->loop, address, on_names, t);
    if (t->question && timer_arm_in(o->timers, &t->deadline, o->timeout_us) == BG_OK)
        return;
    end_question(t);
    fail(t, "its epmd cannot be reached");
}

/* A node is not probed while it has a link, nor during a handshake, which the node would give up for the probe's. */
static void visit_node(struct target *t, const struct sockaddr *address)
{
    struct cluster *c = t->scan->o.cluster;
    const struct dist_link *l = cluster_link_at(c, t->address);
    if (l) {
        slice_cstr(dist_link_node(l), t->node, sizeof(t->node));
        t->place.creation = dist_link_creation(l);
    } else {
        l = cluster_link(c, slice_str(t->node));
    }
    if ((l && dist_link_creation(l) == t->place.creation) || cluster_is_dialling(c, slice_str(t->node))) {
        tell_node(t);
        return;
    }
    t->is_self = t->is_self || is_own_listener(t->scan, &t->place);
    if (!t->is_self)
        node_probe_begin(c, &t->probe, address);
}

static void on_next_turn(struct timer *timer)
{
    struct address_scan *s = container_of(timer, struct address_scan, next_turn);
    for (unsigned n = 0; n < STARTS_PER_TURN && !list_empty(&s->queue); n++) {
        struct target *t = container_of(list_pop(&s->queue), struct target, queued);
        struct sockaddr_storage address;
        if (!cluster_may_dial(s->o.cluster))
            continue;
        if (uv_ip4_addr(t->place.ip, t->place.port, (struct sockaddr_in *)&address) == 0 ||
            uv_ip6_addr(t->place.ip, t->place.port, (struct sockaddr_in6 *)&address) == 0)
            (t->is_epmd ? ask_epmd : visit_node)(t, (const struct sockaddr *)&address);
    }
    if (!list_empty(&s->queue))
        timer_arm_in(s->o.timers, timer, 1000);
}

/* DNS names */

static void on_address(struct host_lookup *lookup, const struct sockaddr *address)
{
    struct dns_name *name = container_of(lookup, struct dns_name, lookup);
    struct address_scan *s = name->scan;
    struct node_place place = {.port = s->port ? s->port : epmd_port()};
    update_now(s);
    name->has_address = true;
    if (ip_of(address, &place))
        on_listed(s, &place, s->port == 0);
}

static bool any_name_fails(const struct address_scan *s)
{
    for (const struct list *it = s->names.next; it != &s->names; it = it->next)
        if (container_of(it, const struct dns_name, item)->has_failed)
            return true;
    return false;
}

static void on_answer(struct host_lookup *lookup, const struct host_addresses *found, const char *why)
{
    struct dns_name *name = container_of(lookup, struct dns_name, lookup);
    const struct scan_events *e = &name->scan->o.events;
    (void)found;
    name->is_asked = false;
    name->has_failed = !name->has_address;
    if (name->has_address || (why && strcmp(why, HOST_UNKNOWN) == 0))
        name->valid_us = name->asked_us;
    e->looked_up(e->ctx, any_name_fails(name->scan));
    if (!name->has_address && log_repeat_pass(&name->failing, "failed"))
        log_warning("cluster", "cannot look up a name of discovery.dns", "name=%s reason=\"%s\" hint=\"%s\"",
                    name->text, why,
                    "check its spelling and the resolver; a platform may list a name only while a node is ready");
}

uint64_t address_scan_valid_us(const struct address_scan *s)
{
    uint64_t oldest = 0;
    for (const struct list *it = s->names.next; it != &s->names; it = it->next) {
        const struct dns_name *name = container_of(it, const struct dns_name, item);
        if (name->valid_us && (!oldest || name->valid_us < oldest))
            oldest = name->valid_us;
    }
    return oldest;
}

bool address_scan_visits(const struct address_scan *s, const char *address)
{
    return map_get(&s->targets, slice_str(address)) != NULL;
}

uint64_t address_scan_listed_us(const struct address_scan *s, const char *ip)
{
    struct node_place place = {.port = s->port ? s->port : epmd_port()};
    char address[ADDRESS_TEXT];
    slice_cstr(slice_str(ip), place.ip, sizeof(place.ip));
    format_address(&place, address);
    const struct target *t = map_get(&s->targets, slice_str(address));
    return t ? t->listed_us : 0;
}

static void free_names(struct address_scan *s)
{
    for (struct list *it = list_pop(&s->names); it; it = list_pop(&s->names)) {
        struct dns_name *name = container_of(it, struct dns_name, item);
        host_lookup_cancel(&name->lookup);
        free(name);
    }
}

int address_scan_configure(struct address_scan *s, char *const *names, uint32_t count, uint16_t port)
{
    free_names(s);
    s->port = port;
    for (uint32_t i = 0; i < count; i++) {
        size_t size = strlen(names[i]) + 1;
        struct dns_name *name = calloc(1, sizeof(*name) + size);
        if (!name)
            return BG_ENOMEM;
        name->scan = s;
        name->lookup = (struct host_lookup){.fn = on_answer, .each = on_address};
        memcpy(name->text, names[i], size);
        list_append(&s->names, &name->item);
    }
    return BG_OK;
}

/* The whole */

/* The map must not change during a walk, so the targets that go are gathered first. */
static void forget_targets(struct address_scan *s, uint64_t keep_us, bool all)
{
    struct list old;
    size_t pos = 0;
    list_init(&old);
    for (struct target *t = map_next(&s->targets, &pos, NULL); t; t = map_next(&s->targets, &pos, NULL)) {
        if (all || (!is_busy(t) && s->o.timers->now_us - t->listed_us > keep_us)) {
            list_remove(&t->queued);
            list_append(&old, &t->queued);
        }
    }
    for (struct list *it = list_pop(&old); it; it = list_pop(&old))
        target_free(container_of(it, struct target, queued));
}

void address_scan_round(struct address_scan *s, uint64_t keep_us)
{
    forget_targets(s, keep_us, false);
    for (struct list *it = s->names.next; it != &s->names; it = it->next) {
        struct dns_name *name = container_of(it, struct dns_name, item);
        if (name->is_asked)
            continue;
        name->has_address = false;
        name->asked_us = s->o.timers->now_us;
        name->is_asked = host_lookup_begin(s->hosts, slice_str(name->text), &name->lookup) == BG_OK;
    }
}

bool address_scan_is_busy(const struct address_scan *s)
{
    size_t pos = 0;
    list_each (name, const struct dns_name, item, &s->names)
        if (name->is_asked)
            return true;
    for (const struct target *t = map_next(&s->targets, &pos, NULL); t; t = map_next(&s->targets, &pos, NULL))
        if (is_busy(t))
            return true;
    return false;
}

struct address_scan *address_scan_new(const struct scan_options *o)
{
    struct address_scan *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->o = *o;
    s->next_turn.fn = on_next_turn;
    list_init(&s->names);
    list_init(&s->queue);
    map_init(&s->targets);
    s->hosts = host_lookups_new(o->loop, getaddrinfo);
    if (s->hosts)
        return s;
    address_scan_free(s);
    return NULL;
}

void address_scan_free(struct address_scan *s)
{
    if (!s)
        return;
    timer_disarm(s->o.timers, &s->next_turn);
    free_names(s);
    forget_targets(s, 0, true);
    map_fini(&s->targets);
    host_lookups_free(s->hosts);
    free(s);
}
