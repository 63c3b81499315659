/*
 * sim_plays.c: goes through the plays of sim_plays.h. The environment says which:
 *
 *   EVENTS=3     each set-up with each sequence of up to so many events
 *   SAMPLE=4000  of the longest of those, about one in so many, always the same; of the next shorter, 25 times as many
 *   LONG=1000    so many sequences of twelve events besides, drawn from FIRST_SEED
 *   PLAY=...     only the play that a report has named, with its trace
 *
 * Of each kind of violation the shortest play is shown, for each mode.
 */
#include "sim_plays.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { SETUPS = PLAY_SOURCES * PLAY_NAMINGS * PLAY_LISTINGS * OFFER_MODES, KINDS_MAX = 256, BRANCHES = 25 };
enum { EVENT_CODES = PLAY_ACTIONS * PLAY_NODES };

struct sequence {
    uint32_t setup;
    uint32_t count;
    struct play_event events[PLAY_EVENTS_MAX];
};

struct violation_kind {
    uint64_t key;
    uint64_t count;
    struct sequence shortest;
    char text[sizeof(((struct play *)NULL)->violation)];
};

struct enumeration {
    struct sim *s;
    uint64_t sequences;
    uint64_t plays;
    uint64_t violations;
    struct violation_kind kinds[KINDS_MAX];
    uint32_t kinds_count;
};

static uint32_t number_in(const char *variable, uint32_t otherwise)
{
    const char *text = getenv(variable);
    return text && *text ? (uint32_t)strtoul(text, NULL, 10) : otherwise;
}

static struct play_setup setup_of(uint32_t code)
{
    return (struct play_setup){.mode = code % OFFER_MODES,
                               .listing = code / OFFER_MODES % PLAY_LISTINGS,
                               .naming = code / OFFER_MODES / PLAY_LISTINGS % PLAY_NAMINGS,
                               .source = code / OFFER_MODES / PLAY_LISTINGS / PLAY_NAMINGS};
}

/* A service that is only pulled has no PushConfig. */
static bool is_distinct(const struct play_setup *setup)
{
    return setup->listing == LISTS_SENDER || (setup->source != PULL_ALL && setup->source != PULL_ONE);
}

static bool may_append(const struct sequence *q, uint32_t code)
{
    const struct play_setup setup = setup_of(q->setup);
    const struct play_event e = {code / PLAY_NODES, code % PLAY_NODES};
    return (e.action < NODE_ACTIONS || e.node == 0) && play_allows(&setup, q->events, q->count, e);
}

static void append(struct sequence *q, uint32_t code)
{
    q->events[q->count++] = (struct play_event){code / PLAY_NODES, code % PLAY_NODES};
}

/* ---- reports ---- */

static void print_sequence(const struct sequence *q)
{
    static const char *const sources[] = {"pulled from all",       "pulled from s0",       "pushed",
                                          "verified, then pushed", "pushed by s0 for all", "pushed by a script",
                                          "pushed and pulled"};
    static const char *const namings[] = {"[node()]",  "all",       "all others", "s0 and s1", "one for each function",
                                          "Node.list", "a function"};
    static const char *const listings[] = {"the sender", "all", "s0"};
    static const char *const modes[] = {"own offers", "borrowing"};
    static const char *const actions[] = {"starts release 1",
                                          "starts release 2",
                                          "offers",
                                          "offers a refused FunConfig",
                                          "offers only refused FunConfigs",
                                          "has a failing supporter",
                                          "makes a change",
                                          "stops",
                                          "is killed",
                                          "loses its link",
                                          "regains its link",
                                          "six seconds pass",
                                          "an hour passes",
                                          "the gateway restarts",
                                          "the gateway restarts without snapshot",
                                          "the gateway restarts without borrowing"};
    const struct play_setup setup = setup_of(q->setup);
    printf("  %s; %s; FunConfigs name %s; the PushConfig lists %s\n  ", modes[setup.mode], sources[setup.source],
           namings[setup.naming], listings[setup.listing]);
    for (const struct play_event *e = q->events; e < q->events + q->count; e++) {
        if (e->action < NODE_ACTIONS)
            printf("s%u ", e->node);
        printf("%s; ", actions[e->action]);
    }
    printf("\n  replay with: make plays PLAY=%u", q->setup);
    for (const struct play_event *e = q->events; e < q->events + q->count; e++)
        printf(",%u", e->action * PLAY_NODES + e->node);
    printf("\n");
}

/* The first words and the last of a text tell the rule, and its numbers lie between. */
static void note_violation(struct enumeration *all, const struct sequence *q, const char *text)
{
    const struct play_setup setup = setup_of(q->setup);
    uint64_t key = hash_bytes(text, strcspn(text, ":")) + strlen(text) * OFFER_MODES * PLAY_SOURCES +
                   setup.mode * PLAY_SOURCES + setup.source;
    struct violation_kind *kind = all->kinds;
    while (kind < all->kinds + all->kinds_count && kind->key != key)
        kind++;
    all->violations++;
    if (kind == all->kinds + KINDS_MAX)
        return;
    all->kinds_count += kind->count == 0;
    if (kind->count++ > 0 && kind->shortest.count <= q->count)
        return;
    kind->key = key;
    kind->shortest = *q;
    slice_cstr(slice_str(text), kind->text, sizeof(kind->text));
}

/* ---- playing ---- */

static void play(struct enumeration *all, const struct sequence *q)
{
    static struct play p;
    const struct play_setup setup = setup_of(q->setup);
    alarm(SIM_PATIENCE_S);
    buf_reset(&all->s->trace);
    all->s->random = 0;
    all->s->timers.now_us += SECOND_US - all->s->timers.now_us % SECOND_US;
    play_begin(&p, all->s, &setup);
    for (const struct play_event *e = q->events; e < q->events + q->count; e++) {
        sim_trace(all->s, "set-up %u, event %u", q->setup, e->action * PLAY_NODES + e->node);
        play_event(&p, *e);
    }
    rules_check_end(&p);
    play_end(&p);
    all->plays++;
    if (p.violation[0])
        note_violation(all, q, p.violation);
}

/* Multiples of the golden ratio spread evenly, whatever the period of the sequences is. */
static bool is_in_sample(struct enumeration *all, uint32_t sample)
{
    return ++all->sequences * UINT64_C(0x9e3779b97f4a7c15) <= UINT64_MAX / sample;
}

/* Plays the set-up's sequences of exactly this length. Their codes count up like the digits of a number. */
static void play_all(struct enumeration *all, uint32_t setup, uint32_t length, uint32_t sample)
{
    struct sequence q = {.setup = setup};
    uint32_t code = 0;
    for (;;) {
        if (q.count == length && is_in_sample(all, sample))
            play(all, &q);
        while (q.count < length && code < EVENT_CODES && !may_append(&q, code))
            code++;
        if (q.count < length && code < EVENT_CODES) {
            append(&q, code);
            code = 0;
            continue;
        }
        if (q.count == 0)
            return;
        q.count--;
        code = q.events[q.count].action * PLAY_NODES + q.events[q.count].node + 1;
    }
}

static void play_long(struct enumeration *all, uint64_t seed)
{
    all->s->random = seed;
    struct sequence q = {.setup = sim_random(all->s, SETUPS)};
    while (q.count < PLAY_EVENTS_MAX) {
        uint32_t code = sim_random(all->s, EVENT_CODES);
        if (may_append(&q, code))
            append(&q, code);
    }
    uint64_t violations = all->violations;
    play(all, &q);
    for (bool fails = all->violations > violations; fails && q.count > 0; fails = all->violations > violations) {
        violations = all->violations;
        q.count--;
        play(all, &q);
    }
}

static void play_named(struct enumeration *all, const char *name)
{
    char *rest = NULL;
    struct sequence q = {.setup = (uint32_t)strtoul(name, &rest, 10) % SETUPS};
    while (*rest == ',' && q.count < PLAY_EVENTS_MAX)
        append(&q, (uint32_t)strtoul(rest + 1, &rest, 10) % EVENT_CODES);
    play(all, &q);
}

/* Sequences that have broken a rule, and that the gate's sample lacks. */
static void play_known(struct enumeration *all)
{
    static const char *const known[] = {
        "41,15,27,33,30",      /* A node returns while its supporter fails. */
        "409,5,10,20",         /* A loan hides a push that has replaced an answer. */
        "131,42,6",            /* After a restart, only one node of [node()] pushes again. */
        "131,42,33,6,4",       /* Its first push comes late, and another node starts after it. */
        "290,15,3,22,9,16,18", /* A restarted node's refused answer keeps old functions known, and then it pushes. */
    };
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        play_named(all, known[i]);
}

static void play_short(struct enumeration *all)
{
    uint32_t sample = number_in("SAMPLE", 1);
    for (uint32_t length = number_in("EVENTS", 2) % PLAY_EVENTS_MAX + 1; length-- > 0; sample /= BRANCHES) {
        for (uint32_t code = 0; code < SETUPS; code++) {
            const struct play_setup setup = setup_of(code);
            if (is_distinct(&setup))
                play_all(all, code, length, sample ? sample : 1);
        }
    }
}

void sim_plays_run(struct sim *s)
{
    static struct enumeration all;
    const char *name = getenv("PLAY");
    all.s = s;
    if (name && *name) {
        s->tell = true;
        play_named(&all, name);
    } else {
        play_known(&all);
        play_short(&all);
        for (uint64_t i = number_in("LONG", 0); i > 0; i--)
            play_long(&all, i << 32 | number_in("FIRST_SEED", 1));
    }
    for (const struct violation_kind *kind = all.kinds; kind < all.kinds + all.kinds_count; kind++) {
        printf("VIOLATION: %s (%llu like it)\n", kind->text, (unsigned long long)kind->count);
        print_sequence(&kind->shortest);
    }
    printf("plays: %llu plays, %llu violations\n", (unsigned long long)all.plays, (unsigned long long)all.violations);
    if (all.violations > 0)
        exit(1);
}
