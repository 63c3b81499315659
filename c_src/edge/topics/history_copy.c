/*
 * history_copy.c: encodes and decodes the pages in which one gateway copies another's histories.
 *
 *   {fetch, Cursor, Members, GapAge}
 *   early | {page, Next, Now, [Clock], [Topic]}     Next is 0 after the last page
 *   Clock = {Epoch, Lacks, SinceAge, AskedAge, Answered}
 *   Topic = {Name, StartAge, [{Age, Kind, Topic, Event, Payload}]}     the newest message first
 *
 * Times travel as ages in microseconds. The receiver dates messages and gaps from the answer, so never too early, and
 * converts clocks from the question, so never too late: either error costs a client a repeat or a reload, but hides no
 * gap. A topic that no page names stays unknown.
 */
#include "edge/topics/history_copy.h"

#include "codec/json/json.h"
#include "codec/term/term_pairs.h"

enum { PAGE_BYTES = 256 * 1024, TOPIC_BYTES = 768 * 1024 };

/* ---- numbers ---- */

/* All 64 bits count, so they travel as signed integers. */
static void put_number(struct buf *out, uint64_t n)
{
    term_put_int(out, (int64_t)n);
}

static bool read_number(struct term_reader *r, uint64_t *n)
{
    int64_t value = 0;
    bool ok = term_read_int(r, &value) == BG_OK;
    *n = (uint64_t)value;
    return ok;
}

/* The number of that age; 0 is no number. */
static uint64_t before(uint64_t now, uint64_t age)
{
    return age < now ? now - age : 1;
}

/* ---- the gateway that has the histories ---- */

static void put_clock(struct buf *out, const struct other_clock *c, uint64_t now)
{
    term_put_tuple(out, 5);
    put_number(out, c->epoch);
    put_number(out, c->lacks);
    put_number(out, now - c->since);
    put_number(out, now - c->asked);
    put_number(out, c->answered);
}

/* Our own clock and those of other gateways. Clocks of nodes have the highest bit, and belong to our connections. */
static void put_clocks(struct buf *out, const struct histories *all, uint64_t now)
{
    struct term_list_mark clocks = term_list_open(out);
    put_clock(out, &(struct other_clock){.epoch = all->epoch, .asked = now, .answered = now}, now);
    clocks.count++;
    for (const struct other_clock *c = all->clocks; c < all->clocks + OTHER_CLOCKS; c++) {
        if (!c->asked || c->epoch >> 63)
            continue;
        put_clock(out, c, now);
        clocks.count++;
    }
    term_list_close(out, &clocks);
}

/* The newest messages that fit. The copy is complete from the first one that is left out. */
static void put_topic(struct buf *out, const struct history *h, struct slice name, uint64_t now)
{
    const struct message *left_out = history_last(h);
    uint64_t start = history_start(h);
    size_t bytes = 0;
    while (left_out && (bytes += message_size(left_out)) <= TOPIC_BYTES)
        left_out = history_previous(h, left_out);
    if (left_out && left_out->position.number > start)
        start = left_out->position.number;
    term_put_tuple(out, 3);
    term_put_binary(out, name);
    put_number(out, now - start);
    struct term_list_mark messages = term_list_open(out);
    for (const struct message *m = history_last(h); m != left_out; m = history_previous(h, m), messages.count++) {
        term_put_tuple(out, 5);
        put_number(out, now - m->position.number);
        term_put_atom(out, m->kind == MESSAGE_BINARY ? "binary" : "json");
        term_put_binary(out, m->topic);
        term_put_binary(out, m->event);
        term_put_binary(out, m->payload);
    }
    term_list_close(out, &messages);
}

static void put_page(struct topics *ts, size_t cursor, struct buf *out)
{
    uint64_t now = histories_now(&ts->histories).number;
    const struct history *h = NULL;
    struct slice name;
    struct buf topics;
    buf_init(&topics, 0);
    struct term_list_mark list = term_list_open(&topics);
    for (; buf_ok(&topics) && topics.len < PAGE_BYTES && (h = topics_next_history(ts, &cursor, &name)); list.count++)
        put_topic(&topics, h, name, now);
    term_list_close(&topics, &list);
    term_put_tagged(out, "page", 5);
    put_number(out, h ? cursor : 0);
    put_number(out, now);
    put_clocks(out, &ts->histories, now);
    if (buf_ok(&topics))
        term_put_raw(out, buf_slice(&topics));
    else
        term_put_nil(out);
    buf_fini(&topics);
}

bool history_copy_answer(struct topics *ts, struct slice question, struct buf *out)
{
    const struct histories *all = &ts->histories;
    struct term_reader r = term_reader(question);
    uint64_t cursor, members, gap_age;
    if (!term_read_tuple_of(&r, 4) || !term_read_is_atom(&r, "fetch") || !read_number(&r, &cursor) ||
        !read_number(&r, &members) || !read_number(&r, &gap_age))
        return false;
    /* We must hear the same nodes, and have got everything that they broadcast before the other's gap. */
    if (members != all->members || all->missing || all->timers->now_us - all->heard_us > gap_age)
        term_put_atom(out, "early");
    else
        put_page(ts, (size_t)cursor, out);
    return true;
}

/* ---- the gateway that starts ---- */

void history_copy_ask(struct topics *ts, uint64_t cursor, struct buf *out)
{
    struct histories *all = &ts->histories;
    term_put_tagged(out, "fetch", 4);
    put_number(out, cursor);
    put_number(out, all->members);
    put_number(out, histories_now(all).number - all->gap);
}

struct page {
    struct topics *ts;
    uint64_t now, asked; /* our numbers */
    uint64_t theirs;     /* their number, at some time between the two */
    /* the current topic */
    struct slice name, messages;
    uint64_t start_age;
    bool invalid;
};

static bool take_clocks(const struct page *p, struct slice list)
{
    struct term_reader r = term_reader(list);
    uint32_t n;
    if (term_read_list(&r, &n) != BG_OK || n > OTHER_CLOCKS + 1)
        return false;
    for (; n > 0; n--) {
        struct other_clock c;
        if (!term_read_tuple_of(&r, 5) || !read_number(&r, &c.epoch) || !read_number(&r, &c.lacks) ||
            !read_number(&r, &c.since) || !read_number(&r, &c.asked) || !read_number(&r, &c.answered))
            return false;
        c.lacks += p->asked - p->theirs;
        c.since = before(p->now, c.since);
        c.asked = before(p->asked, c.asked);
        histories_copy_clock(&p->ts->histories, &c);
    }
    return true;
}

/* Clients are sent these bytes as they are. */
static bool is_json(struct slice text, enum json_kind kind)
{
    struct json_reader r = json_reader(text);
    struct slice value;
    return json_value(&r, &json_limits_checked, &value, NULL) == BG_OK && value.len == text.len &&
           json_kind(value) == kind;
}

/* Fills kind, topic, event and payload. */
static bool read_message(struct term_reader *r, struct slice name, uint64_t *age, struct message *m)
{
    struct slice kind;
    if (!term_read_tuple_of(r, 5) || !read_number(r, age) || term_read_atom(r, &kind) != BG_OK ||
        term_read_binary(r, &m->topic) != BG_OK || term_read_binary(r, &m->event) != BG_OK ||
        term_read_binary(r, &m->payload) != BG_OK)
        return false;
    m->kind = slice_is(kind, "binary") ? MESSAGE_BINARY : MESSAGE_BROADCAST;
    if (m->kind == MESSAGE_BINARY)
        return m->topic.len <= UINT8_MAX && m->event.len <= UINT8_MAX;
    return slice_is(kind, "json") && slice_eq(m->topic, name) && is_json(m->payload, JSON_OBJECT);
}

static void fill_history(void *ctx, struct history *h)
{
    struct page *p = ctx;
    struct term_reader r = term_reader(p->messages);
    uint64_t start = before(p->now, p->start_age);
    uint32_t n = 0;
    p->invalid = term_read_list(&r, &n) != BG_OK;
    if (p->invalid || !history_begin_copy(h))
        return;
    for (bool kept = true; kept && n > 0; n--) {
        struct message read;
        uint64_t age;
        p->invalid = !read_message(&r, p->name, &age, &read);
        if (p->invalid)
            return;
        uint64_t number = before(p->now, age);
        struct message *m = message_new(p->ts->fanout, read.kind, read.topic, read.event, read.payload);
        kept = m && history_prepend(h, m, number);
        if (kept)
            m->sent_us -= age;
        else if (number > start)
            start = number;
        message_unref(m);
    }
    history_end_copy(h, start);
}

static bool take_topics(struct page *p, struct term_reader *r)
{
    uint32_t n;
    if (term_read_list(r, &n) != BG_OK)
        return false;
    for (; n > 0 && !p->invalid; n--) {
        if (!term_read_tuple_of(r, 3) || term_read_binary(r, &p->name) != BG_OK || !is_json(p->name, JSON_STRING) ||
            !read_number(r, &p->start_age) || term_skip(r, &p->messages) != BG_OK)
            return false;
        topics_fill(p->ts, p->name, fill_history, p);
    }
    return !p->invalid;
}

enum history_page history_copy_take(struct topics *ts, struct slice answer, uint64_t asked_us, uint64_t *cursor)
{
    struct histories *all = &ts->histories;
    struct page p = {.ts = ts, .now = histories_now(all).number, .asked = asked_us + all->clock_us};
    struct term_reader r = term_reader(answer);
    struct slice clocks;
    if (term_is_atom(answer, "early") || all->gap > p.asked) /* the question did not name that gap */
        return PAGE_EARLY;
    if (!term_read_tuple_of(&r, 5) || !term_read_is_atom(&r, "page") || !read_number(&r, cursor) ||
        !read_number(&r, &p.theirs) || term_skip(&r, &clocks) != BG_OK || !take_clocks(&p, clocks) ||
        !take_topics(&p, &r))
        return PAGE_INVALID;
    return *cursor ? PAGE_MORE : PAGE_LAST;
}
