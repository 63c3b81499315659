/* move_pace.c: see move_pace.h. */
#include "hosted/move_pace.h"

enum { NOTICE_S = 5, BACKLOG_S = 3 };

/* How far clients may be ahead of the pace. All go in batches, to save timers. Those of the backlog have waited
 * once, and miss broadcasts while they wait again. */
enum { BATCH_US = 10000, BACKLOG_LEAD_US = 240000 };

void move_pace_init(struct move_pace *p)
{
    *p = (struct move_pace){0};
    for (int queue = 0; queue < PACE_QUEUES; queue++)
        list_init(&p->queues[queue]);
}

void move_pace_place_init(struct pace_place *place)
{
    *place = (struct pace_place){0};
    list_init(&place->link);
}

/* ---- queues ---- */

static struct pace_place *first_of(const struct move_pace *p, enum pace_queue queue)
{
    return list_empty(&p->queues[queue]) ? NULL : container_of(p->queues[queue].next, struct pace_place, link);
}

void move_pace_enter(struct move_pace *p, struct pace_place *place, enum pace_queue queue, uint64_t at_us)
{
    struct list *head = &p->queues[queue], *before = head;
    move_pace_leave(p, place);
    while (before->prev != head && container_of(before->prev, struct pace_place, link)->at_us > at_us)
        before = before->prev;
    list_append(before, &place->link);
    place->queue = queue;
    place->at_us = at_us;
    p->lengths[queue]++;
}

void move_pace_leave(struct move_pace *p, struct pace_place *place)
{
    if (list_linked(&place->link))
        p->lengths[place->queue]--;
    list_remove(&place->link);
}

bool move_pace_is_in(const struct pace_place *place, enum pace_queue queue)
{
    return list_linked(&place->link) && place->queue == queue;
}

/* ---- the two quotas ---- */

void move_pace_set_turn(struct move_pace *p, struct pace_place *place, bool has_turn)
{
    p->backlog -= place->has_turn;
    place->has_turn = has_turn;
    p->backlog += place->has_turn;
}

bool move_pace_backlog_has_room(const struct move_pace *p, uint32_t rate)
{
    return p->backlog < (uint64_t)BACKLOG_S * rate;
}

struct pace_place *move_pace_next_to_tell(const struct move_pace *p, uint32_t rate)
{
    const uint32_t told = p->lengths[PACE_REJOINS] + p->lengths[PACE_PAUSING];
    return told < (uint64_t)NOTICE_S * rate ? first_of(p, PACE_UNTOLD) : NULL;
}

/* ---- the pace ---- */

/* Returns the client that goes on next, or NULL. */
static struct pace_place *front(const struct move_pace *p)
{
    for (int queue = PACE_URGENT; queue <= PACE_REJOINS; queue++)
        if (p->lengths[queue] > 0)
            return first_of(p, (enum pace_queue)queue);
    return NULL;
}

static uint64_t ahead_by(uint64_t time_us, uint64_t lead_us)
{
    return time_us > lead_us ? time_us - lead_us : 0;
}

/* Returns the time from which the client at the front may go on. */
static uint64_t slot_us(const struct move_pace *p, const struct pace_place *place)
{
    switch (place->queue) {
    case PACE_ARRIVALS:
        return ahead_by(p->next_connect_us, BACKLOG_LEAD_US);
    case PACE_REJOINS:
        return p->next_connect_us;
    default:
        return 0;
    }
}

static void end_pauses(struct move_pace *p, uint64_t now_us)
{
    for (struct pace_place *place; (place = first_of(p, PACE_PAUSING)) != NULL && place->at_us <= now_us;)
        move_pace_enter(p, place, PACE_REJOINS, now_us);
}

struct pace_place *move_pace_take(struct move_pace *p, uint64_t now_us, uint32_t rate)
{
    end_pauses(p, now_us);
    struct pace_place *place = front(p);
    if (!place || slot_us(p, place) > now_us + BATCH_US)
        return NULL;
    if (place->queue != PACE_URGENT)
        p->next_connect_us = (p->next_connect_us > now_us ? p->next_connect_us : now_us) + 1000000 / rate;
    move_pace_leave(p, place);
    return place;
}

uint64_t move_pace_due_us(const struct move_pace *p, uint32_t rate)
{
    const struct pace_place *next = front(p), *pausing = first_of(p, PACE_PAUSING);
    if (move_pace_next_to_tell(p, rate))
        return 0;
    if (next)
        return slot_us(p, next);
    return pausing ? pausing->at_us : UINT64_MAX;
}
