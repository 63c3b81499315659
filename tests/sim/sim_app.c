/*
 * sim_app.c: simulates Phoenix's sockets and channels. A socket answers as Phoenix does, and its channels push,
 * broadcast, stall and crash by chance. The application's own serializer writes V2 behind an exclamation mark.
 */
#include <stdio.h>

#include "sim_hosted.h"

enum { FLOOD_FRAMES = 36 }; /* more than twice the window */

struct app_frame {
    uint32_t join_ref, ref; /* 0: null */
    uint32_t topic;
    const char *event;
    const char *status; /* only of a reply */
    size_t padding;
    uint32_t broadcast; /* number of a broadcast, which is the same for all clients of a collector */
};

static void put_ref(struct buf *out, const char *before, uint32_t ref)
{
    if (ref)
        buf_printf(out, "%s\"%u\"", before, ref);
    else
        buf_printf(out, "%snull", before);
}

static void put_payload(struct buf *out, const struct proc *p, const struct app_frame *f)
{
    if (f->status)
        buf_printf(out, "{\"status\":\"%s\",\"response\":", f->status);
    buf_printf(out, "{\"app\":%u,\"n\":%u,\"text\":\"", f->broadcast ? p->collector->number : p->number,
               f->broadcast ? f->broadcast : sim_random(p->beam->w->s, 1000000));
    memset(buf_reserve(out, f->padding + 1), 'x', f->padding);
    out->len += f->padding;
    buf_puts(out, f->status ? "\"}}" : "\"}");
}

static void push(struct proc *p, const struct app_frame *f)
{
    struct hosting *w = p->beam->w;
    enum serializer v = w->visitor[p->visitor].v;
    struct buf out;
    buf_init(&out, 0);
    if (v == SERIALIZER_V1) {
        buf_printf(&out, "{\"topic\":\"%s\",\"event\":\"%s\"", topic_names[f->topic], f->event);
        put_ref(&out, ",\"ref\":", f->ref);
        buf_puts(&out, ",\"payload\":");
    } else {
        put_ref(&out, v == SERIALIZER_OWN ? "![" : "[", f->join_ref);
        put_ref(&out, ",", f->ref);
        buf_printf(&out, ",\"%s\",\"%s\",", topic_names[f->topic], f->event);
    }
    put_payload(&out, p, f);
    buf_putc(&out, v == SERIALIZER_V1 ? '}' : ']');
    host_push(p, false, buf_slice(&out), f->status && f->ref == f->join_ref ? f->ref : 0);
    buf_fini(&out);
}

/* P-031 */
static void push_binary(struct proc *p, uint32_t topic)
{
    struct buf out;
    buf_init(&out, 0);
    buf_add(&out, (const uint8_t[]){0, 0, (uint8_t)strlen(topic_names[topic]), 3}, 4);
    buf_printf(&out, "%sbin\"app\":%u", topic_names[topic], p->number);
    host_push(p, true, buf_slice(&out), 0);
    buf_fini(&out);
}

static void reply(struct proc *p, uint32_t number, const char *status)
{
    const struct said *what = said(p->beam->w, number);
    uint32_t join_ref = what->kind == SAID_HEARTBEAT ? 0 : what->join;
    push(p, &(struct app_frame){
                .join_ref = join_ref, .ref = number, .topic = what->topic, .event = "phx_reply", .status = status});
}

static void end_channel(struct proc *p, uint32_t topic, const char *event)
{
    push(p, &(struct app_frame){.join_ref = p->join[topic], .ref = p->join[topic], .topic = topic, .event = event});
    p->join[topic] = 0;
}

void app_broadcast(struct beam *b, uint32_t topic, size_t bytes)
{
    const struct app_frame f = {.topic = topic, .event = "shout", .padding = bytes, .broadcast = ++b->w->broadcasts};
    for (uint32_t i = 0; i < b->w->procs; i++)
        if (b->w->proc[i]->beam == b && b->w->proc[i]->alive && b->w->proc[i]->join[topic])
            push(b->w->proc[i], &f);
}

/* Phoenix closes the earlier channel of a topic after its reply to the new join. */
static void join(struct proc *p, uint32_t number, uint32_t topic)
{
    bool refused = trouble(p->beam->w, 12);
    reply(p, number, refused ? "error" : "ok");
    if (p->join[topic])
        end_channel(p, topic, "phx_close");
    p->join[topic] = refused ? 0 : number;
}

static void act_by_chance(struct proc *p, uint32_t topic)
{
    struct hosting *w = p->beam->w;
    struct app_frame f = {.join_ref = p->join[topic], .topic = topic, .event = "pushed"};
    uint32_t what = w->calm ? UINT32_MAX : sim_random(w->s, 400);
    if (what < 40) {
        push(p, &f);
    } else if (what < 55) {
        push_binary(p, topic);
    } else if (what < 85) {
        app_broadcast(p->beam, topic, sim_chance(w->s, 50) ? 0 : LARGE_BYTES);
    } else if (what < 91) {
        p->busy_until_us = w->s->timers.now_us + sim_random(w->s, 3000000);
    } else if (what < 95) {
        end_channel(p, topic, sim_chance(w->s, 50) ? "phx_error" : "phx_close");
    } else if (what == 95) {
        host_close(p);
    } else if (what == 96) {
        f.padding = FLOOD_BYTES;
        for (uint32_t i = 0; i < FLOOD_FRAMES; i++)
            push(p, &f);
    }
}

void app_handle_in(struct proc *p, struct slice frame)
{
    uint32_t number = number_after(frame, "\"said\":");
    const struct said *what = said(p->beam->w, number);
    if (what->kind == SAID_JOIN) {
        join(p, number, what->topic);
    } else if (what->kind == SAID_HEARTBEAT) {
        reply(p, number, "ok");
    } else if (p->join[what->topic] != what->join) {
        reply(p, number, what->kind == SAID_LEAVE ? "ok" : "error");
    } else if (what->kind == SAID_LEAVE) {
        reply(p, number, "ok");
        end_channel(p, what->topic, "phx_close");
    } else {
        reply(p, number, "ok");
        act_by_chance(p, what->topic);
    }
}
