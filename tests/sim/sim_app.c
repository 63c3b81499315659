/*
 * sim_app.c: see sim_hosted.h. The application on a node: what Phoenix answers when a gateway learns what it serves, connects
 * a client and starts a channel, and how channels then behave.
 */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/dist/dist_message.h"
#include "sim_hosted.h"
#include "codec/term_pairs.h"
#include "term_text.h"

/* The application has a bad moment. */
static bool trouble(const struct beam *b, uint32_t percent)
{
    return !b->w->calm && sim_chance(b->w->s, percent);
}

static void end_by_text(struct beam *b, struct beam_process *p, const char *reason)
{
    struct buf term;
    buf_init(&term, 0);
    beam_process_end(b, p, term_of(&term, reason));
    buf_fini(&term);
}

/* ---- what a channel says ---- */

/* {socket_push, text | binary, Iodata}, now and then with the improper lists that JSON libraries make. */
static void put_push(struct sim *s, struct buf *out, const char *type, struct slice frame)
{
    term_put_tuple(out, 3);
    term_put_atom(out, "socket_push");
    term_put_atom(out, type);
    if (sim_chance(s, 50)) {
        term_put_list(out, 1);
        term_put_int(out, (uint8_t)frame.ptr[0]);
        frame = slice_make(frame.ptr + 1, frame.len - 1);
    }
    term_put_binary(out, frame);
}

/* A frame of the application; join_ref, ref: numbers, or 0 for null. */
struct app_frame {
    bool v1;
    uint32_t join_ref, ref, topic;
    const char *event, *payload;
};

static void put_ref_text(struct buf *out, uint32_t ref)
{
    if (ref)
        buf_printf(out, "\"%u\"", ref);
    else
        buf_puts(out, "null");
}

static void put_frame(struct sim *s, struct buf *out, const struct app_frame *f)
{
    struct buf json;
    buf_init(&json, 0);
    if (f->v1) {
        buf_printf(&json, "{\"topic\":\"room:%u\",\"event\":\"%s\",\"payload\":%s,\"ref\":", f->topic, f->event, f->payload);
        put_ref_text(&json, f->ref);
        buf_putc(&json, '}');
    } else {
        buf_putc(&json, '[');
        put_ref_text(&json, f->join_ref);
        buf_putc(&json, ',');
        put_ref_text(&json, f->ref);
        buf_printf(&json, ",\"room:%u\",\"%s\",%s]", f->topic, f->event, f->payload);
    }
    put_push(s, out, "text", buf_slice(&json));
    buf_fini(&json);
}

static void push_frame(struct beam *b, const struct beam_process *p, uint32_t ref, const char *event, const char *payload)
{
    struct buf message;
    buf_init(&message, 0);
    put_frame(b->w->s, &message, &(struct app_frame){p->v1, p->join, ref, p->topic, event, payload});
    beam_send(b, p->number, buf_slice(&p->client), buf_slice(&message));
    buf_fini(&message);
}

/* P-031. */
static void push_binary(struct beam *b, const struct beam_process *p, const char *data)
{
    char join_ref[16], frame[160];
    struct buf message;
    buf_init(&message, 0);
    int ref = snprintf(join_ref, sizeof(join_ref), "%u", p->join);
    int n = snprintf(frame, sizeof(frame), "%c%c%c%c%sroom:%ubin%s", 0, ref, 6, 3, join_ref, p->topic, data);
    put_push(b->w->s, &message, "binary", slice_make(frame, (size_t)n));
    beam_send(b, p->number, buf_slice(&p->client), buf_slice(&message));
    buf_fini(&message);
}

/* What every frame of a channel says of itself. */
static const char *about(struct beam_process *p, char *text, size_t size)
{
    snprintf(text, size, "{\"join\":%u,\"process\":%u,\"sent\":%u}", p->join, p->number, p->sent++);
    return text;
}

static void push(struct beam *b, struct beam_process *p)
{
    char text[80];
    about(p, text, sizeof(text));
    if (!p->v1 && sim_chance(b->w->s, 20))
        push_binary(b, p, text);
    else
        push_frame(b, p, 0, "pushed", text);
}

static void reply(struct beam *b, struct beam_process *p, uint32_t ref, const char *status)
{
    char text[80], payload[140];
    snprintf(payload, sizeof(payload), "{\"status\":\"%s\",\"response\":%s}", status, about(p, text, sizeof(text)));
    push_frame(b, p, ref, "phx_reply", payload);
}

/* {socket_close, Pid, Reason}: who stops in order says so first (H-060). */
static void send_close(struct beam *b, const struct beam_process *p)
{
    struct buf message;
    buf_init(&message, 0);
    term_put_tuple(&message, 3);
    term_put_atom(&message, "socket_close");
    beam_put_pid(b, &message, p->number);
    term_put_atom(&message, "normal");
    beam_send(b, p->number, buf_slice(&p->client), buf_slice(&message));
    buf_fini(&message);
}

/* ---- the join ---- */

static uint32_t number_of(struct slice text)
{
    char digits[24];
    return (uint32_t)strtoul(slice_cstr(text, digits, sizeof(digits)), NULL, 10);
}

/* The text under a key of a struct. */
static struct slice text_under(struct slice map, const char *key)
{
    struct slice value, text = SLICE_NONE;
    assert_always(term_map_get(map, key, &value));
    (void)term_text(value, &text);
    return text;
}

/* Of "room:N". */
static uint32_t topic_of(struct slice message)
{
    struct slice topic = text_under(message, "topic");
    return number_of(slice_make(topic.ptr + 5, topic.len - 5));
}

/* The application's join function takes its time, and watches nobody meanwhile. False: it is not over. */
static bool join_is_over(struct beam *b, struct beam_process *p)
{
    struct sim *s = b->w->s;
    beam_unwatch(b, p);
    if (!p->decided && trouble(b, 15))
        p->busy_until_us = s->timers.now_us + sim_random(s, sim_chance(s, 80) ? 3000000 : 50000000);
    p->decided = true;
    return p->busy_until_us <= s->timers.now_us;
}

/* {Ref, {ok | error, Reply}}, from: {Pid, Ref}. */
static void answer_join(struct beam *b, const struct beam_process *p, struct slice from, bool ok)
{
    struct term_reader r = term_reader(from);
    struct slice pid, ref;
    struct buf message;
    uint32_t n;
    assert_always(term_read_tuple(&r, &n) == BG_OK && term_skip(&r, &pid) == BG_OK && term_skip(&r, &ref) == BG_OK);
    buf_init(&message, 0);
    term_put_tuple(&message, 2);
    term_put_raw(&message, ref);
    term_put_tuple(&message, 2);
    term_put_atom(&message, ok ? "ok" : "error");
    bool odd = ok && sim_chance(b->w->s, 15); /* what only the node's own serializer can encode (H-047) */
    term_put_map(&message, 1u + odd);
    pair_uint(&message, "join", p->join);
    if (odd)
        pair_term(&message, "at", SLICE_LIT("h\1a\1"));
    beam_send(b, p->number, pid, buf_slice(&message));
    buf_fini(&message);
}

/* From now on others may send to its topic, and do before it has answered (H-042). */
static void enter(struct beam *b, struct beam_process *p, struct slice transport)
{
    char text[40];
    p->joined = true;
    beam_watch(b, p, transport);
    snprintf(text, sizeof(text), "{\"join\":%u}", p->join);
    if (sim_chance(b->w->s, 20))
        push_frame(b, p, 0, "shout", text);
}

/* {'Elixir.Phoenix.Channel', Payload, From, Socket}. */
static void join(struct beam *b, struct beam_process *p, struct slice from, struct slice socket)
{
    struct slice transport;
    struct said *which = said(b->w, p->join = number_of(text_under(socket, "join_ref")));
    assert_always(which && term_map_get(socket, "transport_pid", &transport));
    sim_trace(b->w->s, "  process %u on %s is asked for join %u", p->number, sim_node_name(b->link->node), p->join);
    p->topic = which->topic;
    p->v1 = b->w->visitor[which->visitor].v == SERIALIZER_V1;
    if (which->joined) /* the gateway joins again for its client: what the old process had not answered is lost */
        which->forgiven = b->w->says;
    uint32_t fate = b->w->calm ? 100 : sim_random(b->w->s, 100);
    if (fate < 6) {
        end_by_text(b, p, "{:no_room, []}");
        return;
    }
    which->joined = which->joined || fate >= 12;
    if (fate >= 12)
        enter(b, p, transport);
    answer_join(b, p, from, fate >= 12);
    if (fate < 12)
        end_by_text(b, p, ":shutdown");
    for (uint32_t n = sim_random(b->w->s, 3); p->alive && n > 0; n--)
        push(b, p);
}

/* ---- events ---- */

/* LiveViews close first (H-056). */
static void leave(struct beam *b, struct beam_process *p, uint32_t ref)
{
    bool closes = sim_chance(b->w->s, 30);
    if (closes)
        send_close(b, p);
    reply(b, p, ref, "ok");
    if (!closes)
        send_close(b, p);
    end_by_text(b, p, "{:shutdown, :left}");
}

/* The application ends the connection of a client: exit(transport_pid, kill) (H-065). */
static void send_kill(struct beam *b, const struct beam_process *p)
{
    struct slice client = buf_slice(&p->client);
    struct buf from;
    if (beam_is_here(b, client)) {
        if (beam_process_at(b, client))
            beam_process_end(b, beam_process_at(b, client), SLICE_LIT("w\6killed"));
        return;
    }
    buf_init(&from, 0);
    beam_put_pid(b, &from, p->number);
    beam_post(b, DIST_EXIT2, (struct slice[]){buf_slice(&from), client, SLICE_LIT("w\4kill")}, 3, SLICE_NONE);
    buf_fini(&from);
}

/* The same by a message (H-058). */
static void send_disconnect(struct beam *b, const struct beam_process *p)
{
    struct buf term;
    buf_init(&term, 0);
    beam_send(b, p->number, buf_slice(&p->client),
              term_of(&term, "%{__struct__: Phoenix.Socket.Broadcast, topic: nil, event: \"disconnect\", payload: nil}"));
    buf_fini(&term);
}

static void on_event(struct beam *b, struct beam_process *p, struct slice message)
{
    uint32_t ref = number_of(text_under(message, "ref")), fate = sim_random(b->w->s, 100);
    sim_rule(b->w->s, number_of(text_under(message, "join_ref")) == p->join || p->v1,
             "process %u gets an event of another join", p->number);
    if (slice_is(text_under(message, "event"), "phx_leave")) {
        leave(b, p, ref);
    } else if (fate == 0) {
        send_kill(b, p);
    } else if (fate == 1) {
        send_disconnect(b, p);
    } else if (fate < 4) {
        end_by_text(b, p, ":odd");
    } else if (fate < 7) {
        send_close(b, p);
        end_by_text(b, p, ":normal");
    } else {
        for (uint32_t n = sim_random(b->w->s, 3); n > 0; n--)
            push(b, p);
        reply(b, p, ref, fate < 20 ? "error" : "ok");
    }
}

/* As transport.erl: its client's end is its own, the channels' go to the client, as all else does. */
static void forward(struct beam *b, struct beam_process *p, struct slice message)
{
    struct term_reader r = term_reader(message);
    struct slice term;
    uint32_t n = 0;
    if (term_read_tagged(&r, "DOWN", &n) == BG_OK && n == 2 && term_skip(&r, &term) == BG_OK) {
        beam_process_end(b, p, term_is_atom(term, "noconnection") ? SLICE_LIT("w\6normal") : term);
    } else if (p->waits) {
        beam_process_end(b, p, SLICE_LIT("w\6normal"));
    } else if (term_read_tagged(&r, "$monitor", &n) == BG_OK && term_skip(&r, &term) == BG_OK) {
        struct buf watcher;
        buf_init(&watcher, 0);
        beam_put_pid(b, &watcher, p->number);
        beam_put_ref(b, &watcher, p->number);
        beam_set_watcher(b, beam_process_at(b, term), term, buf_slice(&watcher));
        buf_fini(&watcher);
    } else {
        beam_send(b, p->number, buf_slice(&p->client), message);
    }
}

/* False: it is busy. */
bool app_take_message(struct beam *b, struct beam_process *p)
{
    if (p->forwards) {
        struct letter *first = mail_take(&p->mail, 0);
        forward(b, p, letter_bytes(first));
        free(first);
        return true;
    }
    struct term_reader r = term_reader(letter_bytes(p->mail.letter[0]));
    struct slice payload, from, socket;
    uint32_t n;
    bool joins = term_read_tagged(&r, "Elixir.Phoenix.Channel", &n) == BG_OK;
    if (joins && !join_is_over(b, p))
        return false;
    struct letter *letter = mail_take(&p->mail, 0);
    if (joins && term_skip(&r, &payload) == BG_OK && term_skip(&r, &from) == BG_OK && term_skip(&r, &socket) == BG_OK)
        join(b, p, from, socket);
    else if (term_read_tagged(&r, "DOWN", &n) == BG_OK && term_skip(&r, &payload) == BG_OK)
        beam_process_end(b, p, payload);
    else
        on_event(b, p, letter_bytes(letter));
    free(letter);
    return true;
}

/* ---- calls ---- */

struct call {
    struct beam *beam;
    bool late; /* the connection by which it came is lost */
    struct slice module, function, args;
    struct buf result; /* what it returns, or with failed the reason */
    bool failed;
};

static struct slice argument(const struct call *c, uint32_t i)
{
    struct term_reader r = term_reader(c->args);
    struct slice arg = SLICE_NONE;
    uint32_t n;
    assert_always(term_read_list(&r, &n) == BG_OK && i < n);
    for (uint32_t at = 0; at <= i; at++)
        assert_always(term_skip(&r, &arg) == BG_OK);
    return arg;
}

/* A reference while it takes joins (H-014). */
static void call_config(struct call *c)
{
    struct slice key = argument(c, 0);
    if (term_is_atom(key, "check_origin"))
        term_put_atom(&c->result, "false");
    else if (term_kind(key) == TERM_TUPLE && c->beam->open)
        beam_put_ref(c->beam, &c->result, 0);
    else
        term_put_atom(&c->result, "nil");
}

/* A node that stops answers for seconds while its endpoint is gone (H-084). */
static bool is_closed(struct call *c)
{
    if (c->beam->open)
        return false;
    c->failed = true;
    term_of(&c->result, "{:badarg, [{:ets, :lookup, 2, []}]}");
    return true;
}

static void call_connect(struct call *c)
{
    static const char ok[] = "{:ok, {%%{max_channels_per_transport: %d}, %%{__struct__: Phoenix.Socket, assigns: %%{user: 1}, "
                             "serializer: %s, id: \"user:1\", topic: nil, joined: false}}}";
    struct slice params;
    char text[300];
    if (is_closed(c))
        return;
    if (trouble(c->beam, 6)) {
        term_of(&c->result, sim_chance(c->beam->w->s, 50) ? ":error" : "{:error, :busy}");
        return;
    }
    assert_always(term_map_get(argument(c, 0), "params", &params));
    snprintf(text, sizeof(text), ok, CHANNELS_PER_CLIENT,
             memmem(params.ptr, params.len, "1.0.0", 5)   ? "Phoenix.Socket.V1.JSONSerializer"
             : memmem(params.ptr, params.len, "2.0.0", 5) ? "Phoenix.Socket.V2.JSONSerializer"
                                                          : "App.Serializer");
    term_of(&c->result, text);
}

static void call_channel(struct call *c)
{
    term_of(&c->result, trouble(c->beam, 3) ? "nil" : "{App.RoomChannel, [assigns: %{role: 1, user: 2}]}");
}

/* Of the spec only its pid matters. */
static void call_child_spec(struct call *c)
{
    term_put_raw(&c->result, argument(c, 0));
}

/* One node has a Phoenix that is older than 1.7.2. */
static bool is_old(const struct beam *b)
{
    return b->link->node == 1;
}

static void call_module_info(struct call *c)
{
    term_of(&c->result, is_old(c->beam) ? "[__channel__: 1, start_child: 4, connect_info: 3]"
                                        : "[__channel__: 1, start_child: 3, connect_info: 4]");
}

/* The new process watches the pid in its child spec until it is asked to join. */
static void call_start_child(struct call *c)
{
    struct term_reader r = term_reader(argument(c, is_old(c->beam) ? 3 : 2));
    struct slice endpoint, pid;
    uint32_t n;
    if (is_closed(c))
        return;
    assert_always(term_read_tuple(&r, &n) == BG_OK && term_skip(&r, &endpoint) == BG_OK && term_read_tuple(&r, &n) == BG_OK &&
                  term_skip(&r, &pid) == BG_OK);
    term_put_tuple(&c->result, 2);
    term_put_atom(&c->result, "ok");
    beam_put_pid(c->beam, &c->result, beam_process_new(c->beam, pid)->number);
}

/* A function of a service: its argument comes back. */
static void call_run(struct call *c)
{
    term_put_tuple(&c->result, 2);
    term_put_atom(&c->result, "ok");
    term_put_raw(&c->result, argument(c, 0));
}

/* A Reply or Message for which beamgate has no serializer (H-047, H-057). */
static void call_encode(struct call *c)
{
    struct slice message = argument(c, 0), status;
    char event[16] = "phx_reply", payload[80] = "{}";
    struct app_frame f = {.v1 = memmem(c->module.ptr, c->module.len, "V1", 2) != NULL, .event = event, .payload = payload};
    c->failed = trouble(c->beam, 10);
    if (c->failed) {
        term_put_atom(&c->result, "protocol_undefined");
        return;
    }
    f.join_ref = number_of(text_under(message, "join_ref"));
    f.ref = number_of(text_under(message, "ref"));
    f.topic = topic_of(message);
    if (term_map_get(message, "status", &status))
        snprintf(payload, sizeof(payload), "{\"status\":\"%s\",\"response\":{}}", term_is_atom(status, "ok") ? "ok" : "error");
    else
        slice_cstr(text_under(message, "event"), event, sizeof(event));
    put_frame(c->beam->w->s, &c->result, &f);
}

/* The application's own serializer is V2, which beamgate does not know. */
static void call_decode(struct call *c)
{
    static const char *const keys[] = {"topic", "event", "ref", "join_ref"};
    struct term_reader r = term_reader(argument(c, 0));
    struct channel_frame f;
    struct slice bytes, text;
    assert_always(term_read_binary(&r, &bytes) == BG_OK);
    int rc = channel_frame_parse(SERIALIZER_V2, false, bytes, &json_limits_default, &f, NULL);
    const struct slice values[] = {f.topic, f.event, f.ref, f.join_ref};
    assert_always(rc == BG_OK);
    term_put_map(&c->result, ARRAY_SIZE(keys) + 1);
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        assert_always(json_string_plain(values[i], &text));
        pair_binary(&c->result, keys[i], text);
    }
    pair_key(&c->result, "payload");
    term_put_map(&c->result, 0);
}

/* {'$gen_call', {Pid, Ref}, Request}: an answer ends the caller. */
static void send_call(struct beam *b, const struct beam_process *p, struct slice request)
{
    struct buf message;
    buf_init(&message, 0);
    term_put_tuple(&message, 3);
    term_put_atom(&message, "$gen_call");
    term_put_tuple(&message, 2);
    beam_put_pid(b, &message, p->number);
    beam_put_ref(b, &message, p->number);
    term_put_raw(&message, request);
    beam_send(b, p->number, buf_slice(&p->client), buf_slice(&message));
    buf_fini(&message);
}

/* beamgate_transport:start(Client), or gen_server:call(Gateway, ...). */
static void call_spawn(struct call *c)
{
    struct term_reader r = term_reader(argument(c, 2));
    struct slice client, request;
    uint32_t n;
    assert_always(term_read_list(&r, &n) == BG_OK && n > 0 && term_skip(&r, &client) == BG_OK);
    struct beam_process *p = beam_process_new(c->beam, client);
    p->forwards = true;
    p->waits = term_is_atom(argument(c, 0), "gen_server");
    p->alive = !c->late; /* nothing takes less time: it has begun before, and ended with the connection */
    sim_trace(c->beam->w->s, "  process %u on %s stands for %s", p->number, sim_node_name(c->beam->link->node),
              p->waits ? "the gateway" : "a client");
    if (p->waits && p->alive && term_skip(&r, &request) == BG_OK)
        send_call(c->beam, p, request);
    beam_put_pid(c->beam, &c->result, p->number);
}

static void call_whereis(struct call *c)
{
    beam_put_pid(c->beam, &c->result, 1);
}

static const struct {
    const char *function;
    void (*run)(struct call *c); /* NULL: it returns */
    const char *value;
} functions[] = {
    {"registered", NULL, "[:init, App.Endpoint, :user]"},
    {"function_exported", NULL, "true"},
    {"__sockets__", NULL, "[{\"/socket\", App.UserSocket, [websocket: true]}]"},
    {"load_config", NULL,
     "[serializer: [], connect_info: [session: {Store, 1}], timeout: 60000, "
     "error_handler: {App.UserSocket, :handle_error, [1]}]"},
    {"handle_error", NULL, "%{status: 429, resp_body: \"busy\", resp_headers: [{\"retry-after\", \"5\"}]}"},
    {"connect_info", NULL, "%{session: %{\"user\" => 1}}"},
    {"string", NULL, "{:ok, [], 1}"},
    {"parse_form", NULL, "{:ok, :form}"},
    {"forms", NULL, "{:ok, :beamgate_transport, \"code\"}"},
    {"load_binary", NULL, "{:module, :beamgate_transport}"},
    {"spawn", call_spawn, NULL},
    {"module_info", call_module_info, NULL},
    {"encode!", call_encode, NULL},
    {"decode!", call_decode, NULL},
    {"__struct__", NULL, "%{__struct__: Phoenix.Socket.Message, later: nil}"},
    {"get_object_code", NULL, ":error"},
    {"ensure_loaded", NULL, "{:module, M}"},
    {"node", NULL, ":n0@h"},
    {"config", call_config, NULL},
    {"connect", call_connect, NULL},
    {"__channel__", call_channel, NULL},
    {"child_spec", call_child_spec, NULL},
    {"start_child", call_start_child, NULL},
    {"run", call_run, NULL},
    {"whereis", call_whereis, NULL},
};

static void run(struct call *c)
{
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++) {
        if (!slice_is(c->function, functions[i].function))
            continue;
        if (functions[i].run)
            functions[i].run(c);
        else
            term_of(&c->result, functions[i].value);
        return;
    }
    sim_violation(c->beam->w->s, "a node was asked for %.*s", (int)c->function.len, c->function.ptr);
}

/* M, F, Args. */
static void read_mfa(struct term_reader *r, struct call *c)
{
    assert_always(term_read_atom(r, &c->module) == BG_OK && term_read_atom(r, &c->function) == BG_OK &&
                  term_skip(r, &c->args) == BG_OK);
}

/* With what the process of erpc:execute_call/4 ends. */
static void put_report(const struct call *c, struct buf *out, struct slice tag)
{
    term_put_tuple(out, 3);
    term_put_raw(out, tag);
    term_put_atom(out, c->failed ? "exit" : "return");
    term_put_raw(out, buf_slice(&c->result));
}

static void put_exit(struct buf *out)
{
    term_put_tuple(out, 2);
    term_put_atom(out, "badrpc");
    term_put_tuple(out, 2);
    term_put_atom(out, "EXIT");
}

/* {'$gen_call', {Pid, Tag}, {call, M, F, Args, user}}: answered with {Tag, Result}. */
static void run_for_rex(struct call *c, const struct letter *letter, struct slice request)
{
    struct term_reader r = term_reader(request), args;
    struct slice pid, tag, inner = SLICE_NONE;
    struct buf message;
    uint32_t n;
    assert_always(term_read_tagged(&r, "$gen_call", &n) == BG_OK && term_read_tuple(&r, &n) == BG_OK &&
                  term_skip(&r, &pid) == BG_OK && term_skip(&r, &tag) == BG_OK && term_read_tagged(&r, "call", &n) == BG_OK);
    read_mfa(&r, c);
    if (slice_is(c->module, "erpc")) {
        args = term_reader(c->args);
        assert_always(term_read_list(&args, &n) == BG_OK && n == 4 && term_skip(&args, &inner) == BG_OK);
        read_mfa(&args, c);
    }
    run(c);
    buf_init(&message, 0);
    term_put_tuple(&message, 2);
    term_put_raw(&message, tag);
    if (c->failed || inner.len)
        put_exit(&message);
    if (inner.len)
        put_report(c, &message, inner);
    else
        term_put_raw(&message, buf_slice(&c->result));
    beam_send(c->beam, letter->worker, pid, buf_slice(&message));
    buf_fini(&message);
}

/* A SPAWN_REQUEST of erpc:execute_call/4, with [Tag, M, F, Args]. */
static void run_spawned(struct call *c, const struct letter *letter, const struct dist_message *m)
{
    struct term_reader r = term_reader(m->payload);
    struct slice tag;
    struct buf report, worker;
    uint32_t n;
    assert_always(term_read_list(&r, &n) == BG_OK && n == 4 && term_skip(&r, &tag) == BG_OK);
    read_mfa(&r, c);
    run(c);
    buf_init(&report, 0);
    buf_init(&worker, 0);
    put_report(c, &report, tag);
    beam_put_pid(c->beam, &worker, letter->worker);
    const struct slice terms[] = {buf_slice(&worker), m->from, m->ref, buf_slice(&report)};
    beam_post(c->beam, DIST_MONITOR_P_EXIT, terms, ARRAY_SIZE(terms), SLICE_NONE);
    buf_fini(&report);
    buf_fini(&worker);
}

void app_run_call(struct beam *b, uint32_t i)
{
    struct letter *letter = mail_take(&b->calls, i);
    struct call c = {.beam = b, .late = letter->link != b->link->handle || !b->link->up};
    struct dist_message m;
    assert_always(dist_message_parse(letter_bytes(letter), &m, NULL) == BG_OK);
    buf_init(&c.result, 0);
    if (m.kind == DIST_SPAWN_REQUEST)
        run_spawned(&c, letter, &m);
    else
        run_for_rex(&c, letter, m.payload);
    buf_fini(&c.result);
    free(letter);
}

void app_drain(struct beam *b)
{
    b->open = false;
    for (uint32_t i = 0; i < b->processes; i++) {
        struct beam_process *p = b->process[i];
        if (!p->alive || !p->joined)
            continue;
        beam_send(b, p->number, buf_slice(&p->client), SLICE_LIT("w\14socket_drain"));
        end_by_text(b, p, "{:shutdown, :draining}");
    }
}
