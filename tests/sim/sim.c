/*
 * sim.c: a simulator of the request pipeline, and of what stands beside it (see sim.h). One run per seed: a world is
 * made, some hundred events happen in an order chosen by chance, and after each of them the oracle looks. A run ends in
 * one of three ways: nothing is answered any more and time passes beyond every timeout; all clients leave at once; or
 * the gateway is freed as it stands.
 *
 * Usage: sim [SEEDS [FIRST]] | sim -s SEED, which runs one seed and prints its events. The same seed is the same run.
 * `sim plays` runs the enumeration of sim_plays.h instead.
 * With ALL_OFFERS in the environment, every seed has the world of sim_offers.h, which takes the longest. With ONLY_ROUTES,
 * each has those of sim_routes.c and sim_writes.c and no other; ONLY_ROUTES=known draws as the known seeds below do.
 */
#include "sim.h"

#include "functions/request/request_load.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "asan.h"
#include "base/log.h"
#include "functions/rules/rate_limiter.h"

#ifdef WITH_ASAN
#include <sanitizer/asan_interface.h>
#include <sanitizer/lsan_interface.h>
#endif

enum {
    EVENTS_MIN = 60,
    EVENTS_MORE = 240,
    TRACE_TAIL = 16384,  /* bytes of the trace that a report shows */
    LINE_MAX_BYTES = 8192, /* of it: longer ones are cut */
    SEEDS_PER_CHECK = 512, /* seeds between two searches for leaks */
    ROUNDS_MAX = 4000     /* of passing time at the end */
};

#ifdef WITH_ASAN
/* As many callers tell whose memory it was; more of them take a tenth of the time. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "malloc_context_size=8";
}
#endif

static struct sim *running;
static uint64_t product_random;

/* ---- chance ---- */

static uint64_t mix(uint64_t *state)
{
    uint64_t z = (*state += 0x9e3779b97f4a7c15u);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

/* The program's own chances (linked with --wrap) come from the seed too. */
uint64_t __wrap_random_u64(void);
void __wrap_random_bytes(void *dst, size_t n);

uint64_t __wrap_random_u64(void)
{
    return mix(&product_random);
}

void __wrap_random_bytes(void *dst, size_t n)
{
    memset(dst, 0x5a, n); /* keys of hash tables, made once for all seeds */
}

/* So does time; each seed has a day of its own, since some of the program's clocks outlive a run. */
uint64_t __wrap_clock_now_us(void);
uint64_t __wrap_clock_now_us(void)
{
    return running ? running->timers.now_us : 1;
}

int64_t __wrap_clock_wall_us(void);
int64_t __wrap_clock_wall_us(void)
{
    return sim_groups_clock((int64_t)__wrap_clock_now_us());
}

int64_t __wrap_clock_wall_ms(void);
int64_t __wrap_clock_wall_ms(void)
{
    return __wrap_clock_wall_us() / 1000;
}

uint32_t sim_random(struct sim *s, uint32_t below)
{
    return (uint32_t)(mix(&s->random) % below);
}

bool sim_chance(struct sim *s, uint32_t percent)
{
    return sim_random(s, 100) < percent;
}

void *sim_grow(void *array, uint32_t count, size_t size)
{
    if (count & (count - 1))
        return array; /* grows at 0, 1, 2, 4, ... */
    array = realloc(array, (count ? 2 * (size_t)count : 1) * size);
    assert_always(array);
    return array;
}

/* ---- reports ---- */

void sim_trace(struct sim *s, const char *fmt, ...)
{
    size_t from = s->trace.len;
    va_list ap;
    char *line = (char *)buf_reserve(&s->trace, LINE_MAX_BYTES);
    assert_always(line);
    va_start(ap, fmt);
    int n = vsnprintf(line, LINE_MAX_BYTES, fmt, ap);
    va_end(ap);
    s->trace.len += n < LINE_MAX_BYTES ? (size_t)n : LINE_MAX_BYTES - 1;
    buf_putc(&s->trace, '\n');
    if (s->tell)
        fwrite(s->trace.data + from, 1, s->trace.len - from, stdout);
}

static void report(const struct sim *s)
{
    size_t from = s->trace.len > TRACE_TAIL ? s->trace.len - TRACE_TAIL : 0;
    if (!s->tell)
        fprintf(stderr, "%s%.*s", from ? "...\n" : "", (int)(s->trace.len - from), (const char *)s->trace.data + from);
    fflush(stdout);
    fprintf(stderr, "sim: seed %llu (%s), step %u; replay with: make sim SEED=%llu\n", (unsigned long long)s->seed, s->world,
            s->step, (unsigned long long)s->seed);
}

void sim_violation(struct sim *s, const char *fmt, ...)
{
    va_list ap;
    report(s);
    fprintf(stderr, "sim: VIOLATION: ");
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fprintf(stderr, "\n");
    _exit(1);
}

/* A crash has a seed too. */
static void on_crash(void)
{
    if (running)
        report(running);
}

static void on_abort(int sig)
{
    on_crash();
    _exit(128 + sig);
}

/* ---- a run ---- */

static struct rate_limiter *limiter_new(struct sim *s)
{
    static const enum rate_key_kind keys[] = {RATE_KEY_USER_ID, RATE_KEY_DEVICE_ID, RATE_KEY_IP_ADDRESS};
    const struct rate_limit limits[] = {
        {RATE_GLOBAL, {keys[sim_random(s, ARRAY_SIZE(keys))], SLICE_NONE}, 1 + sim_random(s, 30), 10000, sim_chance(s, 30)},
        {{SLICE_LIT("svc"), SLICE_LIT("f1")}, {RATE_KEY_ARG, SLICE_LIT("k")}, sim_random(s, 3), 5000, false},
    };
    const struct rate_limiter_options o = {&s->metrics, RATE_BYTES_MIN, sim_chance(s, 50)};
    struct rate_limiter *rl = rate_limiter_new(&o);
    assert_always(rl && rate_limiter_set_global(rl, limits, 1, NULL) == BG_OK);
    assert_always(rate_limiter_set_api(rl, limits + 1, 1, NULL) == BG_OK);
    return rl;
}

/* Whether the functions of a service are still to come. */
static bool awaits(void *ctx, struct slice service)
{
    (void)service;
    return sim_chance(ctx, 50);
}

/* Each seed has a day of its own within 55 years, since relay groups fail with dates centuries ahead. */
static uint64_t start_us(uint64_t seed)
{
    return seed % 20000 * 86400000000;
}

static void world_init(struct sim *s, uint64_t seed)
{
    static const char *const ways[] = {"own calls", "remote_call over rex", "remote_call over SPAWN_REQUEST",
                                       "remote_call as erpc", "remote_call in batches"};
    static const uint32_t in_flight[] = {3, 12, 1000, 1000}, running_max[] = {1, 2, 4, 1000}, queued[] = {0, 1, 4, 1000};
    static const uint32_t kept[] = {7000, 30000, SIM_KEPT_PLENTY, SIM_KEPT_PLENTY, SIM_KEPT_PLENTY, SIM_KEPT_PLENTY};
    *s = (struct sim){.seed = seed, .random = seed * 0x9e3779b97f4a7c15u + 1};
    product_random = ~seed;
    for (uint32_t i = 0; i < SIM_CLIENTS; i++)
        asker_init(&s->client[i].asker, i + 1, i % 2);
    s->way = (enum sim_way)(seed % WAY_COUNT);
    s->world = ways[s->way];
    s->memory_ends = 2;
    timers_init(&s->timers, start_us(seed));
    running = s;
    s->db = config_db_new(&s->metrics, 10000);
    sim_cluster_init(s);
    gateway_options_default(&s->o);
    s->o.db = s->db;
    s->o.timers = &s->timers;
    s->o.metrics = &s->metrics;
    s->o.call = sim_call_ops(s);
    s->o.stream_call = sim_stream_call_ops(s);
    s->o.calls_run_on = s->way != WAY_SPAWN;
    s->o.set.max_stream_backlog_bytes = 1024 * 1024;
    s->o.client = sim_client_ops(s);
    s->o.stream = sim_stream_ops(s);
    if (sim_chance(s, 40))
        s->o.large = sim_large_ops(s);
    s->o.set.max_in_flight = in_flight[sim_random(s, ARRAY_SIZE(in_flight))];
    s->o.set.async_limit = running_max[sim_random(s, ARRAY_SIZE(running_max))];
    s->o.set.async_queue = queued[sim_random(s, ARRAY_SIZE(queued))];
    s->o.set.queue_timeout_ms = sim_chance(s, 50) ? 50 : 10000;
    s->o.set.max_payload_bytes = sim_chance(s, 25) ? 600 : 1000000;
    s->o.set.max_kept_bytes = kept[sim_random(s, ARRAY_SIZE(kept))];
    s->o.awaits = sim_chance(s, 20) ? awaits : NULL;
    s->o.awaits_ctx = s;
    s->o.is_read_only = load_is_read_only;
    s->o.set.nodes_cache_ms = sim_chance(s, 50) ? 0 : 7000;
    s->o.set.typed_errors = sim_chance(s, 75) ? TOGGLE_ON : TOGGLE_OFF;
    s->o.set.detail_error = sim_chance(s, 30) ? TOGGLE_ON : TOGGLE_OFF;
    s->o.set.pass_error_reason = sim_chance(s, 30) ? TOGGLE_ON : TOGGLE_OFF;
    s->o.set.retry_on_error = sim_chance(s, 30) ? TOGGLE_ON : TOGGLE_OFF;
    s->o.set.fallback_on_exit = sim_chance(s, 30) ? TOGGLE_ON : TOGGLE_OFF;
    s->o.set.breaker_threshold = sim_random(s, 4);
    s->o.set.breaker_cooldown_ms = 200 + sim_random(s, 3000);
    s->o.limiter = s->limiter = sim_chance(s, 25) ? limiter_new(s) : NULL;
    s->o.hook_node = sim_chance(s, 20) ? slice_str(sim_node_name(1)) : SLICE_NONE;
    limit_init(&s->limits, &s->metrics);
    s->limits.value[LIMIT_CLIENT_IN_FLIGHT] = in_flight[sim_random(s, ARRAY_SIZE(in_flight))];
    s->limits.dry_run[LIMIT_IN_FLIGHT] = sim_chance(s, 20);
    s->o.limits = sim_chance(s, 50) ? &s->limits : NULL;
    sim_told_init(s);
    s->o.set.auto_limit = sim_chance(s, 50) ? TOGGLE_ON : TOGGLE_OFF;
    s->gw = gateway_new(&s->o);
    s->bound = sim_chance(s, 25) ? 1 + sim_random(s, 8) : 0;
    s->node_bound = sim_chance(s, 30) ? 1 + sim_random(s, 4) : 0;
    const struct bound_settings bounds[] = {{{.match = "*/*"}, s->bound, false}, {{.match = "*/*"}, s->node_bound, true}};
    assert_always(gateway_set_bounds(s->gw, s->bound > 0 ? bounds : bounds + 1, (s->bound > 0) + (s->node_bound > 0)));
    sim_trace(s, "in_flight=%u async=%u queue=%u retry_on_error=%d fallback_on_exit=%d", s->o.set.max_in_flight,
              s->o.set.async_limit, s->o.set.async_queue, is_on(s->o.set.retry_on_error), is_on(s->o.set.fallback_on_exit));
    for (uint32_t i = 0; i < SIM_FUNS; i++)
        load_config(s, i);
    for (uint32_t i = 0; i < SIM_CLIENTS; i++)
        sim_client_join(s, i);
}

static void time_passes(struct sim *s, uint64_t us)
{
    uint64_t now = s->timers.now_us + us;
    unsigned at_most = sim_chance(s, 20) ? 1 + sim_random(s, 3) : 0;
    sim_trace(s, "%llu ms pass", (unsigned long long)us / 1000);
    timers_run(&s->timers, now, at_most);
}

static void event_time(struct sim *s)
{
    uint64_t next = timers_next(&s->timers);
    switch (sim_random(s, 4)) {
    case 0:
        time_passes(s, sim_random(s, 1000));
        break;
    case 1:
        time_passes(s, sim_random(s, 400000));
        break;
    case 2:
        time_passes(s, next != UINT64_MAX && next > s->timers.now_us ? next - s->timers.now_us : 0);
        break;
    default:
        time_passes(s, sim_random(s, 8000000));
    }
}

static void event_answer(struct sim *s)
{
    if (s->way == WAY_BATCH)
        sim_runner_event(s);
    struct sim_call *call = sim_call_pick(s, true);
    if (!call || call->answered)
        return;
    bool first = call->spawned && !call->started && s->cluster.link[call->node].up;
    if (first && sim_chance(s, 30)) {
        bool started = sim_chance(s, 85);
        sim_trace(s, "call %u: %s", call->index, started ? "its worker has started" : "no worker");
        sim_call_started(s, call, started);
    } else {
        load_answer(s, call);
    }
}

/* An answer of a call that was cancelled, timed out, lost its node, or was answered before. */
static void event_late_answer(struct sim *s)
{
    struct sim_call *call = sim_call_pick(s, false);
    if (call && call->wire_tag)
        load_answer(s, call);
}

static void event_node(struct sim *s)
{
    struct dist_link *l = &s->cluster.link[sim_random(s, SIM_NODES)];
    if (l->closed)
        sim_node_down(s, l->node);
    else if (!l->up)
        sim_node_up(s, l->node);
    else if (sim_chance(s, 25))
        sim_node_down(s, l->node);
    else if (sim_chance(s, 15))
        sim_node_close(s, l->node);
    else
        l->busy = !l->busy;
}

static void event_client(struct sim *s)
{
    uint32_t i = sim_random(s, SIM_CLIENTS);
    if (!s->client[i].channel)
        sim_client_join(s, i);
    else if (s->client[i].gone || sim_chance(s, 20))
        sim_client_leave(s, i);
}

static void event_reading(struct sim *s)
{
    struct sim_client *c = sim_client_pick(s);
    if (!c)
        return;
    c->behind = sim_chance(s, 40);
    c->full = c->behind && sim_chance(s, 50);
    c->silent = c->behind && sim_chance(s, 50);
    sim_trace(s, "client %u %s%s", (unsigned)(c - s->client), c->full ? "is full" : c->behind ? "falls behind" : "has read all",
              c->silent ? ", and is silent" : "");
}

/* As the edge does it: the client gets what it has asked for, and nothing new is taken from it. */
static void event_drain(struct sim *s)
{
    struct sim_client *c = sim_client_pick(s);
    if (!c || sim_chance(s, 50))
        return;
    sim_trace(s, "client %u is drained", (unsigned)(c - s->client));
    c->channel->waiting.closing = true;
}

static const struct {
    uint32_t weight;
    void (*happen)(struct sim *s);
} events[] = {
    {30, load_request}, {26, event_answer}, {4, event_late_answer}, {9, event_time},       {5, event_node},
    {2, sim_trace_event}, {7, event_client},  {18, load_stream_message}, {2, load_stream_stop},  {2, load_stream_down}, {3, load_config_event},
    {4, event_reading}, {1, event_drain},
};

static void event(struct sim *s)
{
    uint32_t sum = 0, i = 0;
    for (size_t k = 0; k < ARRAY_SIZE(events); k++)
        sum += events[k].weight;
    for (uint32_t at = sim_random(s, sum); at >= events[i].weight; i++)
        at -= events[i].weight;
    s->step++;
    events[i].happen(s);
    oracle_step(s);
}

/* Nothing is answered any more: each request must come to its end by time alone, or, where its stream has none, by the loss
 * of its node. */
static void end_by_time(struct sim *s)
{
    for (uint32_t i = 0; i < SIM_NODES; i++)
        s->cluster.link[i].busy = false;
    for (uint32_t i = 0; i < SIM_CLIENTS; i++)
        s->client[i].behind = s->client[i].full = s->client[i].silent = false;
    for (uint32_t round = 0; gateway_in_flight(s->gw) + s->metrics.value[METRIC_REQUESTS_ABANDONED] > 0; round++) {
        sim_rule(s, round < ROUNDS_MAX, "%u requests have no end", gateway_in_flight(s->gw));
        s->step++;
        timers_run(&s->timers, s->timers.now_us + 400000000, 0);
        for (uint32_t i = 0; round == 200 && i < SIM_NODES; i++) /* Acknowledged calls wait for a silent node. */
            if (s->cluster.link[i].up)
                sim_node_down(s, i);
        oracle_step(s);
        for (uint32_t i = 0; i < s->streams; i++) /* not by chance: an old one must come to its turn too */
            if (s->stream[i].open)
                load_producer_down(s, &s->stream[i]);
        oracle_step(s);
    }
}

static void end_by_leaving(struct sim *s)
{
    for (uint32_t i = 0; i < SIM_CLIENTS; i++) {
        s->step++;
        sim_client_leave(s, i);
        oracle_step(s);
    }
}

/* What is left belongs to nobody's request: after hooks, and the cluster's own questions. */
static void end_quietly(struct sim *s)
{
    oracle_nothing_left(s);
    for (uint32_t i = 0; i < SIM_NODES; i++) /* a breaker asks for as long as its node is there */
        gateway_node_down(s->gw, slice_str(sim_node_name(i)));
    for (uint32_t round = 0; timers_next(&s->timers) != UINT64_MAX; round++) {
        sim_rule(s, round < ROUNDS_MAX, "timers without end");
        timers_run(&s->timers, s->timers.now_us + 400000000, 0);
    }
    sim_rule(s, !s->rc || remote_calls_in_flight(s->rc) == 0, "calls are left in flight");
    oracle_quiet(s);
}

static void world_fini(struct sim *s)
{
    gateway_free(s->gw);
    sim_job_end(s);
    rate_limiter_free(s->limiter);
    sim_cluster_fini(s);
    sim_rule(s, timers_next(&s->timers) == UINT64_MAX, "a timer is armed after the end");
    sim_clients_fini(s);
    config_db_free(s->db);
    for (uint32_t i = 0; i < s->configs; i++) {
        sim_rule(s, s->config[i]->refs == 1, "a FunConfig has %u references too many", s->config[i]->refs - 1);
        fun_config_unref(s->config[i]);
    }
    for (uint32_t i = 0; i < s->requests; i++) {
        free(s->request[i]->type_name);
        free(s->request[i]->raw_id);
        free(s->request[i]);
    }
    free(s->request);
    free(s->config);
    telemetry_fini(&s->telemetry);
    timers_fini(&s->timers);
    buf_fini(&s->term);
    buf_fini(&s->trace);
}

static uint64_t run(uint64_t seed, bool tell)
{
    struct sim s;
    world_init(&s, seed);
    s.tell = tell;
    if (tell)
        fwrite(s.trace.data, 1, s.trace.len, stdout);
    for (uint32_t n = EVENTS_MIN + sim_random(&s, EVENTS_MORE); n > 0; n--)
        event(&s);
    uint32_t how = sim_random(&s, 4);
    sim_trace(&s, "the end: %s", how == 0 ? "the gateway is freed" : how == 1 ? "all leave" : "time passes");
    if (how >= 2)
        end_by_time(&s);
    if (how >= 1) {
        end_by_leaving(&s);
        if (how == 1)
            (void)gateway_lines_end(s.gw);
        end_by_time(&s);
        end_quietly(&s);
    }
    uint64_t requests = s.metrics.value[METRIC_REQUESTS];
    world_fini(&s);
    running = NULL;
    return requests;
}

/* A world of another kind, which only some seeds have. */
static void run_other(uint64_t seed, bool tell, const char *name, void (*world)(struct sim *s))
{
    struct sim s = {.seed = seed, .random = ~seed, .tell = tell, .world = name};
    product_random = seed;
    timers_init(&s.timers, start_us(seed));
    running = &s;
    world(&s);
    timers_fini(&s.timers);
    buf_fini(&s.trace);
    running = NULL;
}

/* Leaks are searched from time to time, so that a report names some hundred seeds and not all. */
static void check_leaks(uint64_t from, uint64_t to)
{
#ifdef WITH_ASAN
    if (__lsan_do_recoverable_leak_check() == 0)
        return;
    fprintf(stderr, "sim: VIOLATION: memory leaked between seeds %llu and %llu\n", (unsigned long long)from, (unsigned long long)to);
    _exit(1);
#else
    (void)from;
    (void)to;
#endif
}

/* Seeds with an order of events that few others have. Each dial draws a number, so after a change to when nodes are
 * dialled, take each remedy out and find its seed again with ONLY_ROUTES=known. */
static void run_known_routes(void)
{
    static const uint64_t known[] = {
        2694, /* A node of another release starts for one worker first. */
        1551, /* So does one whose last start still has an offer. */
        8394, /* Its release has an old answer of the nodes function. */
        512,  /* A worker starts before all nodes have pushed. */
        47,   /* A sticky value comes while each node is dead or unknown. */
    };
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        run_other(known[i], false, "routes", sim_known_routes_run);
    static const uint64_t known_writes[] = {
        904759, /* The node restarts within a wait for its link. */
        904012, /* A call has spent its time for a link on the wait for an offer. */
        765095, /* An acknowledged call waits for an offer while it chooses its nodes again. */
    };
    for (size_t i = 0; i < ARRAY_SIZE(known_writes); i++)
        run_other(known_writes[i], false, "writes", sim_writes_run);
}

static void run_routes(uint64_t first, uint64_t seeds, bool tell)
{
    bool is_known = strcmp(getenv("ONLY_ROUTES"), "known") == 0;
    for (uint64_t i = 0; i < seeds; i++)
        run_other(first + i, tell, "routes", is_known ? sim_known_routes_run : sim_routes_run);
    sim_routes_print_price("routes");
    for (uint64_t i = 0; i < seeds && !is_known; i++)
        run_other(first + i, tell, "writes", sim_writes_run);
    sim_routes_print_price("writes");
    printf("sim: %llu seeds of routes, 0 violations\n", (unsigned long long)seeds);
}

int main(int argc, char **argv)
{
    bool one = argc == 3 && strcmp(argv[1], "-s") == 0;
    uint64_t seeds = one ? 1 : argc > 1 ? strtoull(argv[1], NULL, 10) : 1000;
    uint64_t first = argc > 2 ? strtoull(argv[2], NULL, 10) : 1, requests = 0;
    bool all_offers = getenv("ALL_OFFERS") != NULL;
    int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
    log_open(null);
#ifdef WITH_ASAN
    __asan_set_death_callback(on_crash);
#endif
    signal(SIGABRT, on_abort);
    if (getenv("ONLY_ROUTES")) {
        run_routes(first, seeds, one);
        return 0;
    }
    if (argc == 2 && strcmp(argv[1], "plays") == 0) {
        run_other(1, false, "plays", sim_plays_run);
        return 0;
    }
    if (!one)
        run_known_routes();
    for (uint64_t i = 0; i < seeds; i++) {
        alarm(SIM_PATIENCE_S);
        requests += run(first + i, one);
        if (one || (first + i) % 4 == 0)
            run_other(first + i, one, "relay groups", sim_groups_run);
        if (one || (first + i) % 8 == 2)
            run_other(first + i, one, "hosted application", sim_hosted_run);
        if (one || (first + i) % 8 == 6)
            run_other(first + i, one, "moves", sim_moves_run);
        if (one || (first + i) % 4 == 1)
            run_other(first + i, one, "fleet", sim_fleet_run);
        if (one || all_offers || (first + i) % 32 == 3)
            run_other(first + i, one, "offers", sim_offers_run);
        if (one || (first + i) % 32 == 5)
            run_other(first + i, one, "routes", sim_routes_run);
        if (one || (first + i) % 32 == 7)
            run_other(first + i, one, "writes", sim_writes_run);
        if (i % SEEDS_PER_CHECK == SEEDS_PER_CHECK - 1 || i == seeds - 1)
            check_leaks(first + i - i % SEEDS_PER_CHECK, first + i);
    }
    printf("sim: %llu seeds, %llu requests, 0 violations\n", (unsigned long long)seeds, (unsigned long long)requests);
    return 0;
}
