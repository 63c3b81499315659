/* test_move_pace.c: the order of the queues, and crowds whose nodes stop, stall and crash by the seed (H-5308). */
#include "unit.h"

#include "hosted/move_pace.h"

#define MS(n) ((uint64_t)(n)*1000)

static void a_queue_is_served_only_while_those_above_it_are_empty(void **state)
{
    static const struct {
        enum pace_queue queue;
        unsigned at_ms, taken_ms;
    } rows[] = {{PACE_URGENT, 0, 0},     {PACE_URGENT, 1, 0},     {PACE_ARRIVALS, 0, 0},
                {PACE_ARRIVALS, 1, 760}, {PACE_REJOINS, 0, 2000}, {PACE_PAUSING, 9000, 9000}};
    struct pace_place places[ARRAY_SIZE(rows)];
    struct move_pace p;
    (void)state;
    move_pace_init(&p);
    for (size_t i = ARRAY_SIZE(rows); i-- > 0;) {
        move_pace_place_init(&places[i]);
        move_pace_enter(&p, &places[i], rows[i].queue, MS(rows[i].at_ms));
    }
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        assert_int_equal(move_pace_due_us(&p, 1), MS(rows[i].taken_ms));
        if (rows[i].taken_ms > 0)
            assert_null(move_pace_take(&p, MS(rows[i].taken_ms - 11), 1));
        assert_ptr_equal(move_pace_take(&p, MS(rows[i].taken_ms), 1), &places[i]);
    }
    assert_int_equal(move_pace_due_us(&p, 1), UINT64_MAX);
}

/* ---- crowds ---- */

enum { CROWDS = 100, CLIENTS_MAX = 200, STEP_MS = 10, END_MS = 200000 };
enum { PAUSE_MS = 1000, TURNS_MS = 1000, NOTICE_MS = 5000, BACKLOG_MS = 3000, LEAD_MS = 500 };

enum stage { SERVED, DUE, PARTING, WAITING, JOINED };

struct client {
    struct pace_place place;
    enum stage stage;
    uint32_t socket_end_ms; /* the earliest time of that end */
    uint32_t queued_ms;     /* since when it has been told, and waits only for the pace */
};

/* Counts events at the rate, with a burst of so many milliseconds. */
struct meter {
    uint32_t next_ms, burst_ms;
};

struct crowd {
    struct move_pace pace;
    struct client client[CLIENTS_MAX];
    struct meter connects;
    uint32_t count, joined, rate, now_ms, crash_ms;
};

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)(unit_random() % bound);
}

static void meter_count(const struct crowd *w, struct meter *m)
{
    assert_in_range(m->next_ms, 0, w->now_ms + m->burst_ms);
    m->next_ms = (m->next_ms > w->now_ms ? m->next_ms : w->now_ms) + 1000 / w->rate;
}

static void wait_in(struct crowd *w, struct client *c, enum pace_queue queue, uint32_t at_ms)
{
    c->stage = WAITING;
    c->queued_ms = w->now_ms;
    move_pace_enter(&w->pace, &c->place, queue, MS(at_ms));
}

static void ask_for_turn(struct crowd *w, struct client *c)
{
    if (w->now_ms >= TURNS_MS) {
        c->stage = PARTING;
    } else if (move_pace_backlog_has_room(&w->pace, w->rate)) {
        move_pace_set_turn(&w->pace, &c->place, true);
        c->stage = PARTING;
        if (c->socket_end_ms < w->now_ms + PAUSE_MS)
            c->socket_end_ms = w->now_ms + PAUSE_MS;
    }
}

static void run_client(struct crowd *w, struct client *c)
{
    if (c->stage == SERVED && w->now_ms >= w->crash_ms)
        wait_in(w, c, PACE_UNTOLD, w->now_ms + PAUSE_MS);
    else if (c->stage == DUE)
        ask_for_turn(w, c);
    else if (c->stage == PARTING && w->now_ms >= c->socket_end_ms)
        wait_in(w, c, c->place.has_turn ? PACE_ARRIVALS : PACE_UNTOLD, w->now_ms + PAUSE_MS);
}

static void go_on(struct crowd *w, struct client *c)
{
    const uint32_t notice_ms = c->place.queue == PACE_REJOINS ? PAUSE_MS + NOTICE_MS : 0;
    assert_in_range(w->now_ms - c->queued_ms, 0, notice_ms + BACKLOG_MS + LEAD_MS);
    move_pace_set_turn(&w->pace, &c->place, false);
    meter_count(w, &w->connects);
    c->stage = JOINED;
    w->joined++;
}

static void draw_crowd(struct crowd *w)
{
    static const uint32_t rates[] = {2, 5, 10, 20};
    const uint32_t stall_ms = draw(12000), stalled_percent = draw(130), crashed_percent = draw(70);
    *w = (struct crowd){.rate = rates[draw(ARRAY_SIZE(rates))]};
    w->count = 1 + draw(CLIENTS_MAX);
    w->crash_ms = draw(12000);
    w->connects.burst_ms = LEAD_MS / 2;
    move_pace_init(&w->pace);
    for (struct client *c = w->client; c < w->client + w->count; c++) {
        move_pace_place_init(&c->place);
        c->stage = draw(100) < crashed_percent ? SERVED : DUE;
        if (c->stage == DUE && draw(100) < stalled_percent)
            c->socket_end_ms = stall_ms;
    }
}

static void no_stall_raises_the_pace_or_outlasts_the_patience_of_others(void **state)
{
    static struct crowd w;
    struct pace_place *place;
    (void)state;
    for (unsigned n = 0; n < CROWDS; n++) {
        for (draw_crowd(&w); w.joined < w.count; w.now_ms += STEP_MS) {
            assert_in_range(w.now_ms, 0, END_MS);
            for (uint32_t i = 0; i < w.count; i++)
                run_client(&w, &w.client[i]);
            while ((place = move_pace_next_to_tell(&w.pace, w.rate)) != NULL)
                wait_in(&w, container_of(place, struct client, place), PACE_PAUSING, w.now_ms + PAUSE_MS);
            if (w.pace.lengths[PACE_UNTOLD] > 0) /* The backlog takes nothing from the notice. */
                assert_int_equal(w.pace.lengths[PACE_PAUSING] + w.pace.lengths[PACE_REJOINS], 5 * w.rate);
            while ((place = move_pace_take(&w.pace, MS(w.now_ms), w.rate)) != NULL)
                go_on(&w, container_of(place, struct client, place));
        }
        assert_int_equal(w.pace.backlog, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_queue_is_served_only_while_those_above_it_are_empty),
        cmocka_unit_test(no_stall_raises_the_pace_or_outlasts_the_patience_of_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
