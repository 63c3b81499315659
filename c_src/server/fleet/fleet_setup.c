/* fleet_setup.c: connects a fleet to the other gateways, the journal, the shared tables and the snapshot. */
#include "membership.h"

#include <openssl/hmac.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "../workers/change_rules.h"
#include "../workers/worker.h"
#include "../workers/worker_changes.h"
#include "cut_off.h"
#include "functions/services/snapshot_file.h"

enum { FLUSH_US = 25000, NODE_WITHIN_US = 1000000, PULL_WITHIN_US = 5000000 };

/* ---- tables -------------------------------------------------------------------------------------------- */

static void flush_calls(struct timer *t)
{
    struct membership *m = container_of(t, struct membership, flush);
    buf_reset(&m->rows);
    rate_batch_put(&m->calls, m->s->timers.now_us, &m->rows);
    if (m->s->facts.fleet && m->rows.len > 0 && buf_ok(&m->rows))
        fleet_tell_rows(m->s->facts.fleet, FLEET_RATES, buf_slice(&m->rows));
}

static void on_counted(void *membership, uint64_t key, uint32_t window_ms)
{
    struct membership *m = membership;
    struct timers *timers = &m->s->timers;
    rate_batch_add(&m->calls, key, window_ms, timers->now_us);
    if (m->calls.count == RATE_BATCH_ROWS ||
        (!timer_armed(&m->flush) && timer_arm_in(timers, &m->flush, FLUSH_US) != BG_OK))
        flush_calls(&m->flush);
}

static void tell_keys(void *membership, struct slice rows)
{
    const struct membership *m = membership;
    if (m->s->facts.fleet)
        fleet_tell_rows(m->s->facts.fleet, FLEET_KEYS, rows);
}

static bool is_running(void *membership, uint64_t runner)
{
    const struct membership *m = membership;
    return m->s->facts.fleet && fleet_has_runner(m->s->facts.fleet, runner);
}

static void take_rows(void *membership, enum fleet_table table, struct slice rows, bool is_copy)
{
    struct server *s = ((struct membership *)membership)->s;
    if (table == FLEET_PUSHES && is_copy)
        worker_changes_take_pushes(s->changes, rows);
    bool may_evict = is_on(s->config->rate_limiter.fail_open);
    if (table == FLEET_KEYS && !api_take_keys(s->api, rows))
        log_limited(LOG_WARNING, "fleet", "no room for idempotency keys of another member", "hint=\"%s\"",
                    "raise http_api.idempotency_max_bytes");
    if (table == FLEET_RATES && s->limiter &&
        !rate_rows_take(s->counters.rates, rows, is_copy, may_evict, s->timers.now_us))
        metric_inc(&s->metrics, METRIC_RATE_LIMIT_FAILURES);
}

static uint32_t put_page(void *membership, enum fleet_table table, uint32_t cursor, struct buf *rows)
{
    const struct server *s = ((struct membership *)membership)->s;
    if (table == FLEET_PUSHES)
        return worker_changes_put_pushes(s->changes, cursor, rows);
    if (table == FLEET_KEYS)
        return api_put_keys(s->api, cursor, rows);
    return rate_rows_page(s->counters.rates, cursor, s->timers.now_us, rows);
}

/* ---- the other gateways -------------------------------------------------------------------------------- */

static void send_message(void *membership, struct slice node, struct slice message, bool is_owed)
{
    const struct membership *m = membership;
    if (is_owed)
        gateways_owe(m->s->gateways, node, m->part, message);
    else
        (void)gateways_send_to(m->s->gateways, node, m->part, message);
}

static void on_message(void *server, struct slice node, struct slice message)
{
    const struct server *s = server;
    if (s->facts.fleet && gateways_has(s->gateways, node, s->membership->part))
        fleet_hear(s->facts.fleet, node, message);
}

static void on_met(void *server, struct slice node, bool up)
{
    const struct server *s = server;
    if (s->facts.fleet)
        fleet_meet(s->facts.fleet, node, up);
}

/* Clients are refused until the member has caught up, so nodes that stay away must not put that off for ever. */
static bool can_serve(void *membership)
{
    const struct server *s = ((struct membership *)membership)->s;
    return s->facts.ready || !facts_patient(&s->facts);
}

static bool has_met_all(void *membership)
{
    const struct server *s = ((struct membership *)membership)->s;
    return gateways_none_to_come(s->gateways, &s->nodes, WAIT_FOR_CONNECTION);
}

static bool is_listed(void *membership, struct slice node)
{
    return gateways_listing(((struct membership *)membership)->s->gateways, node) == LISTING_CURRENT;
}

static void on_changed(void *membership, struct change *c)
{
    worker_changes_keep(((struct membership *)membership)->s->changes, c);
}

static void on_passing(void *membership, struct slice entry)
{
    worker_changes_pass(((struct membership *)membership)->s->changes, entry);
}

/* ---- the snapshot -------------------------------------------------------------------------------------- */

static bool save_change(void *membership, size_t *pos, struct buf *body)
{
    const struct membership *m = membership;
    const struct change_set *set = &m->s->change_set;
    struct buf term = {0};
    while (*pos < set->count && !change_is_saved(&set->at[*pos]->topic))
        ++*pos;
    if (*pos >= set->count)
        return false;
    const struct change saved = change_for_snapshot(set, set->at[(*pos)++]);
    change_put(&saved, &term);
    snapshot_put(body, slice_str(m->part), buf_slice(&term));
    body->failed = body->failed || !buf_ok(&term);
    buf_fini(&term);
    return true;
}

static void restore_change(void *membership, struct slice fleet, struct slice term)
{
    const struct membership *m = membership;
    struct change change;
    struct change *kept = NULL;
    struct slice bytes;
    if (slice_is(fleet, m->part) && term_as_binary(term, &bytes) && change_read(bytes, &change))
        (void)change_set_merge(&m->s->change_set, &change, &kept);
}

void server_fleet_snapshot(const struct server *s, struct snapshot_file_options *o)
{
    if (s->membership)
        o->fleet = (struct snapshot_fleet){save_change, restore_change, s->membership};
}

/* ---- life ---------------------------------------------------------------------------------------------- */

/* A deletion that is repeated at the start takes pulled functions away, until they are pulled again. */
static bool pulls_again(const struct server *s)
{
    struct config_puller_status status;
    for (size_t pos = 0; config_db_losses(s->db) > 0 && config_puller_next(s->puller, &pos, &status);)
        if (status.next_pull_us == 0 && status.node.len > 0)
            return facts_patient(&s->facts);
    return false;
}

/* A pull may have closed a function since its service was pushed. The service's node may still be connecting. */
static bool pulls_pushed_service(const struct server *s)
{
    struct config_puller_status status;
    uint64_t waited_us = s->timers.now_us - s->membership->caught_up_us;
    for (size_t pos = 0; config_puller_next(s->puller, &pos, &status);)
        if (status.config->start == PULL_PUSHED && status.node.len == 0 &&
            waited_us < (status.next_pull_us == 0 ? PULL_WITHIN_US : NODE_WITHIN_US))
            return true;
    return false;
}

void server_fleet_turn(struct server *s)
{
    struct membership *m = s->membership;
    worker_changes_turn(s->changes);
    if (m->is_ready || s->ending || !worker_changes_caught_up(s->changes))
        return;
    if (!m->has_adopted)
        worker_changes_adopt_pushes(s->changes);
    m->has_adopted = true;
    if (!m->caught_up_us && fleet_has_caught_up(s->facts.fleet))
        m->caught_up_us = s->timers.now_us;
    m->is_ready = m->caught_up_us && !pulls_again(s) && !pulls_pushed_service(s);
    if (!m->is_ready)
        return;
    cut_off_admit_clients(s->cut_off);
    fleet_report_now(s->facts.fleet);
}

bool server_fleet_is_ready(const struct server *s)
{
    return !s->membership || s->membership->is_ready;
}

/* A worker's name is the gateway's with -w and its number. */
static void name_member(const struct server *s, char *name, size_t size)
{
    const char *host = strchr(s->self.name, '@');
    const char *end = host;
    while (s->worker && s->worker->slot > 0 && end > s->self.name && *end != '-')
        end--;
    snprintf(name, size, "%.*s%s", (int)(end - s->self.name), s->self.name, host);
}

/* Members have the same cookie, so they can name counters and keys by the same hashes, which clients cannot predict. */
int server_prepare_fleet(struct server *s, struct err *e)
{
    uint8_t secret[EVP_MAX_MD_SIZE];
    if (!s->config->fleet)
        return BG_OK;
    const struct shared_memory *own = server_shared_memory(s, e);
    struct membership *m = own ? calloc(1, sizeof(*m)) : NULL;
    if (!m)
        return own ? err_set(e, BG_ENOMEM, 0, "no memory for the fleet") : BG_ESYS;
    s->membership = m;
    m->s = s;
    m->flush.fn = flush_calls;
    snprintf(m->part, sizeof(m->part), SNAPSHOT_FLEET_PREFIX "%s", s->config->fleet);
    name_member(s, m->member, sizeof(m->member));
    if (!HMAC(EVP_sha256(), s->self.cookie, (int)strlen(s->self.cookie), (const uint8_t *)m->part, strlen(m->part),
              secret, NULL))
        return err_set(e, BG_ENOMEM, 0, "no memory for the fleet");
    m->memory = *own;
    m->memory.hash_key[0] = get_be64(secret);
    m->memory.hash_key[1] = get_be64(secret + 8);
    uint64_t gateway = shared_memory_hash(own, 0, SLICE_LIT("runner")) >> (64 - RUNNER_BITS + RUNNER_PID_BITS);
    m->keys = (struct key_sharing){gateway << RUNNER_PID_BITS | (uint64_t)getpid(), tell_keys, is_running, m};
    shared_table_close(s->counters.rates);
    s->counters.rates = shared_table_open(&m->memory, SHARED_RATE_LIMITS, s->config->rate_limiter.max_bytes, e);
    return s->counters.rates ? BG_OK : BG_ESYS;
}

void server_fleet_api(const struct server *s, struct api_options *o)
{
    if (!s->membership)
        return;
    o->memory = &s->membership->memory;
    o->sharing = &s->membership->keys;
}

/* The first worker copies the tables at a start, and the spare when an upgrade brings the gateway into the fleet. */
int server_start_fleet(struct server *s, struct err *e)
{
    static const struct fleet_ops ops = {send_message, fleet_report_fill, can_serve, has_met_all, on_changed,
                                         on_passing,   take_rows,         put_page,  is_listed};
    struct membership *m = s->membership;
    if (!m)
        return BG_OK;
    if (!s->worker && !(s->changes = worker_changes_new(s, e)))
        return BG_ENOMEM;
    if (s->limiter)
        rate_limiter_watch(s->limiter, on_counted, m);
    const struct fleet_options o = {
        .member = m->member,
        .version = BEAMGATE_VERSION,
        .runner = m->keys.runner,
        .copies = !s->worker || s->worker->slot == 0 || s->worker->slot == s->worker->board->count,
        .timers = &s->timers,
        .changes = &s->change_set,
        .ops = &ops,
        .ctx = m,
    };
    s->facts.fleet = fleet_new(&o);
    if (!s->facts.fleet || gateways_listen(s->gateways, m->part, on_message, on_met, s) != BG_OK)
        return err_set(e, BG_ENOMEM, 0, "no memory for the fleet");
    return BG_OK;
}

void server_leave_fleet(struct server *s)
{
    if (!s->membership)
        return;
    flush_calls(&s->membership->flush);
    fleet_report_now(s->facts.fleet);
}

void server_stop_fleet(struct server *s)
{
    fleet_free(s->facts.fleet);
    s->facts.fleet = NULL;
}

void server_free_fleet(struct server *s)
{
    struct membership *m = s->membership;
    change_set_fini(&s->change_set);
    if (!m)
        return;
    timer_disarm(&s->timers, &m->flush);
    buf_fini(&m->rows);
    buf_fini(&m->findings);
    buf_fini(&m->functions);
    free(m);
}
