/*
 * sim_heard.c: judges what a client is told.
 *
 *   the application's frames   come unchanged, once and in order, and none of a socket that the client has left behind
 *   a message of the client    has one answer at most, and one while its channel and its socket live
 *   a join                     is answered by the application only, and its end is told once
 *   the loss of a node         is told as applications[].on_node_loss says
 *   a request                  has one result and one reply
 *   group and broadcasts       bring each message once, in order
 */
#include <stdlib.h>

#include "base/text.h"
#include "c_src/edge/channels/phoenix_internal.h"
#include "sim_hosted.h"

enum { TRACED_BYTES = 160 };

static bool has(struct slice text, const char *part)
{
    return memmem(text.ptr, text.len, part, strlen(part)) != NULL;
}

static struct said *own(struct hosting *w, const struct visitor *v, uint32_t number)
{
    struct said *what = said(w, number);
    if (!what || what->visitor != visitor_index(w, v) || what->visit != v->visit)
        sim_violation(w->s, "client %u hears of %u, which is not its own", visitor_index(w, v), number);
    return what;
}

static bool is_socket_of(const struct hosting *w, const struct proc *p, const struct visitor *v)
{
    return p->kind == PROC_SOCKET && p->visitor == visitor_index(w, v) && p->visit == v->visit;
}

struct proc *socket_of(const struct hosting *w, const struct visitor *v)
{
    for (uint32_t i = w->procs; i-- > 0;)
        if (w->proc[i]->alive && is_socket_of(w, w->proc[i], v))
            return w->proc[i];
    return NULL;
}

static bool is_lost(const struct proc *p)
{
    return p->left || p->collector->torn;
}

static uint32_t lost_sockets(const struct hosting *w, const struct visitor *v)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < w->procs; i++)
        count += is_socket_of(w, w->proc[i], v) && is_lost(w->proc[i]);
    return count;
}

/* ---- the application's frames ---- */

/* The client does not hear the replies to joins that the gateway has repeated for it (H-091). */
static bool is_hidden(struct hosting *w, const struct letter *frame)
{
    const struct said *join = said(w, frame->number);
    return join && join->answers && join->topic == TOPIC_KEPT && w->settings.rejoin_topics_count;
}

/* Returns the frame that the socket's client must hear next, or NULL. */
static const struct letter *next_owed(struct hosting *w, struct proc *p)
{
    while (p->owed.count && is_hidden(w, mail_at(&p->owed, 0)))
        free(mail_take(&p->owed, 0));
    return mail_at(&p->owed, 0);
}

static bool is_next(struct hosting *w, struct proc *p, bool binary, struct slice frame)
{
    const struct letter *next = mail_at(&p->owed, 0);
    if (next && w->visitor[p->visitor].joined_anew && slice_eq(letter_bytes(next), frame))
        return true;
    next = next_owed(w, p);
    return next && next->binary == binary && slice_eq(letter_bytes(next), frame);
}

static void check_may_stay(struct hosting *w, const struct visitor *v, bool has_live_view)
{
    sim_rule(w->s, !policy_is(w, "close") && v->v != SERIALIZER_OWN, "a client stays that must be closed (A-057)");
    sim_rule(w->s, !has_live_view || v->quick || policy_is(w, "keep"), "a LiveView stays that must be closed (A-057)");
    sim_rule(w->s, !v->quick || v->moves_told || !has_live_view, "a LiveView is not told that it has moved (A-054)");
}

/* The first frame of another socket has come. */
static void check_move(struct hosting *w, struct visitor *v)
{
    sim_rule(w->s, is_lost(v->socket), "a client has left process %u without a reason", v->socket->number);
    sim_rule(w->s, v->socket->collector->torn || !next_owed(w, v->socket), "the last frames before `leaving` are lost");
    sim_rule(w->s, !v->quick || v->moves_told, "a client is not told that it has moved (A-054)");
    check_may_stay(w, v, false);
    for (uint32_t topic = 0; topic < TOPICS; topic++) {
        const struct said *join = said(w, v->join[topic]);
        sim_rule(w->s, !join || !join->accepted_by || (topic == TOPIC_KEPT && w->settings.rejoin_topics_count),
                 "the loss of join %u is not told", v->join[topic]);
    }
}

static void heard_application(struct hosting *w, struct visitor *v, bool binary, struct slice frame)
{
    uint32_t i = v->socket ? v->socket->number - 1 : 0;
    while (i < w->procs && !(is_socket_of(w, w->proc[i], v) && is_next(w, w->proc[i], binary, frame)))
        i++;
    sim_rule(w->s, i < w->procs, "client %u gets a frame that is not the next of its socket", visitor_index(w, v));
    if (v->socket && v->socket != w->proc[i])
        check_move(w, v);
    v->socket = w->proc[i];
    free(mail_take(&v->socket->owed, 0));
}

/* ---- what frames mean ---- */

static void forget_join(struct visitor *v, struct said *join)
{
    join->over = true;
    if (v->join[join->topic] == join->join)
        v->join[join->topic] = 0;
}

static void heard_reply(struct hosting *w, struct visitor *v, const struct channel_frame *f, bool of_application)
{
    uint32_t number = number_after(f->ref, "\"");
    struct said *what = own(w, v, number);
    if (what->answers && what->kind == SAID_JOIN && what->over && v->joined_anew)
        return; /* the answer to the gateway's join of a channel that the client has given up */
    sim_rule(w->s, what->answers++ == 0, "%u is answered twice", number);
    sim_rule(w->s, of_application || what->topic >= TOPICS, "the gateway answers %u for the application", number);
    if (what->kind != SAID_JOIN)
        return;
    if (has(f->payload, "\"status\":\"ok\""))
        what->accepted_by = v->socket;
    else
        forget_join(v, what);
}

static void heard_end(struct hosting *w, struct visitor *v, const struct channel_frame *f, bool of_application)
{
    uint32_t number = number_after(f->ref, "\"");
    struct said *join = own(w, v, number);
    sim_rule(w->s, join->kind == SAID_JOIN && join->topic < TOPICS && (join->accepted_by || join->over),
             "the end of %u is told, which has not joined", number);
    sim_rule(w->s, !join->told, "the end of join %u is told twice", number);
    if (!of_application) {
        sim_rule(w->s, slice_is(f->event, "\"phx_error\"") && lost_sockets(w, v) > 0, "the gateway ends join %u",
                 number);
        check_may_stay(w, v, join->topic == TOPIC_LIVE_VIEW);
    }
    join->told = true;
    forget_join(v, join);
}

static void heard_feed(struct hosting *w, struct visitor *v, uint32_t feed, uint32_t number)
{
    sim_rule(w->s, v->join[TOPIC_FUNCTIONS] && number == v->next[feed], "client %u gets message %u of feed %u, not %u",
             visitor_index(w, v), number, feed, v->next[feed]);
    v->next[feed]++;
}

/* Takes an answer of a function, or a message of the group. */
static void heard_function(struct hosting *w, struct visitor *v, struct slice payload)
{
    if (has(payload, "\"message\":")) {
        heard_feed(w, v, 0, number_after(payload, "\"message\":"));
        return;
    }
    uint32_t number = number_after(payload, "\"request_id\":\"");
    struct said *what = own(w, v, number);
    if (has(payload, "\"async\":true"))
        return;
    sim_rule(w->s, what->kind == SAID_REQUEST && what->results++ == 0, "request %u has a second result", number);
    sim_rule(w->s, !has(payload, "\"success\":true") || number_after(payload, "\"result\":") == number,
             "request %u has the result of another", number);
}

static void heard_gateway(struct hosting *w, struct visitor *v, const struct channel_frame *f)
{
    if (slice_is(f->event, "\"phoenix_gen_api\"")) {
        heard_function(w, v, f->payload);
    } else if (slice_is(f->event, "\"news\"")) {
        heard_feed(w, v, 1, number_after(f->payload, ""));
    } else {
        sim_rule(w->s, slice_is(f->event, "\"moved\"") && v->quick, "a client gets an event that nobody has sent");
        sim_rule(w->s, ++v->moves_told <= lost_sockets(w, v), "a client is told of a move without a loss (A-054)");
    }
}

void heard(struct hosting *w, struct visitor *v, bool binary, struct slice message)
{
    struct channel_frame f;
    struct slice head = slice_make(message.ptr, message.len < TRACED_BYTES ? message.len : TRACED_BYTES);
    bool of_application = has(head, "\"app\":");
    sim_trace(w->s, "  to client %u: %.*s", visitor_index(w, v), (int)head.len, head.ptr);
    if (of_application)
        heard_application(w, v, binary, message);
    if (of_application && (binary || message.len > LARGE_BYTES))
        return;
    sim_rule(w->s, v->v != SERIALIZER_OWN || slice_take(&message, SLICE_LIT("!")),
             "the gateway speaks to a client whose serializer it does not know (H-057)");
    if (channel_frame_parse(v->v == SERIALIZER_V1 ? SERIALIZER_V1 : SERIALIZER_V2, binary, message,
                            &json_limits_default, &f, NULL) != BG_OK)
        sim_violation(w->s, "client %u gets what is no frame", visitor_index(w, v));
    if (slice_is(f.event, "\"phx_reply\""))
        heard_reply(w, v, &f, of_application);
    else if (slice_is(f.event, "\"phx_close\"") || slice_is(f.event, "\"phx_error\""))
        heard_end(w, v, &f, of_application);
    else if (!of_application)
        heard_gateway(w, v, &f);
}

/* ---- the end, and the quiet ---- */

static bool has_reason_for(struct hosting *w, const struct visitor *v, struct proc *p)
{
    if (!is_socket_of(w, p, v))
        return false;
    return v->close_code == CLOSE_RESTART ? is_lost(p) : p->close_code == v->close_code && !next_owed(w, p);
}

void heard_close(struct hosting *w, struct visitor *v)
{
    bool justified = false;
    switch (v->close_code) {
    case CLOSE_NORMAL:
    case CLOSE_GOING_AWAY:
    case CLOSE_TRY_LATER: /* The link was busy, or memory has ended. */
        justified = !w->calm;
        break;
    case CLOSE_POLICY: /* Credit keeps one socket's frames within the client's bound. */
        justified = w->tight || v->sockets > 1;
        break;
    default:
        for (uint32_t i = 0; i < w->procs; i++)
            justified = justified || has_reason_for(w, v, w->proc[i]);
    }
    sim_rule(w->s, justified, "client %u is closed with %u for no reason", visitor_index(w, v), v->close_code);
}

/* A client that does not read may not have heard of its loss yet. */
bool heard_leave(struct phoenix_socket *socket, uint32_t patience_ms)
{
    struct visitor_conn *conn = container_of(socket->transport, struct visitor_conn, t);
    struct hosting *w = container_of(conn->t.shared, struct hosting, edge.transports);
    const struct visitor *v = conn->visitor;
    bool may_owe_join = transport_unsent(&conn->t) > 0 || !v->join[TOPIC_PLAIN] || !v->join[TOPIC_KEPT];
    (void)patience_ms;
    sim_rule(w->s, may_owe_join && lost_sockets(w, v) > 0, "client %u is taken for deaf", visitor_index(w, v));
    transport_close(&conn->t, CLOSE_RESTART);
    return true;
}

static void check_answered(struct hosting *w, uint32_t number)
{
    const struct said *what = said(w, number);
    bool went_with_its_socket = what->kind == SAID_EVENT && what->sent_to && is_lost(what->sent_to);
    if (said(w, what->join)->over || went_with_its_socket)
        return;
    sim_rule(w->s, what->answers == 1, "%u has no answer, and its channel lives", number);
    sim_rule(w->s, what->kind != SAID_REQUEST || what->results == 1, "request %u has no result", number);
}

static void check_socket(struct hosting *w, const struct visitor *v)
{
    struct proc *p = socket_of(w, v);
    if (!p)
        sim_violation(w->s, "client %u has no socket", visitor_index(w, v));
    sim_rule(w->s, !next_owed(w, p), "a frame of process %u has not reached its client", p->number);
    sim_rule(w->s, !p->blocked.count, "process %u waits for credit for ever (A-083)", p->number);
    sim_rule(w->s, !v->conn->t.paused, "client %u waits for credit for ever (A-081)", visitor_index(w, v));
    for (uint32_t topic = 0; topic < TOPICS; topic++)
        sim_rule(w->s, v->join[topic] == p->join[topic], "client %u has join %u where its socket has %u",
                 visitor_index(w, v), v->join[topic], p->join[topic]);
}

void heard_everything(struct hosting *w, struct visitor *v)
{
    if (!v->conn)
        return;
    for (uint32_t number = 1; number <= w->says; number++)
        if (said(w, number)->visitor == visitor_index(w, v) && said(w, number)->visit == v->visit)
            check_answered(w, number);
    if (v->hosted)
        check_socket(w, v);
    for (uint32_t i = 0; v->join[TOPIC_FUNCTIONS] && i < FEEDS; i++)
        sim_rule(w->s, v->next[i] == w->fed[i], "client %u has %u messages of feed %u, not %u", visitor_index(w, v),
                 v->next[i], i, w->fed[i]);
}
