/*
 * request_encoding.c: decides which calls ask their node to encode the result's structs right away. On the node,
 * beamgate_json_result.erl does the work. The node may leave any struct unencoded, and request_structs.c then sends
 * that struct back in a second call.
 */
#include "request_encoding.h"

#include "base/node_code.h"

extern const struct node_module beamgate_json;

enum {
    CALLS_AFTER_STRUCTS = 255, /* After a result with structs, this many calls of the function ask for the encoding. */
    PACKET_OVERHEAD = 1024,
    KEPT_FRACTION = 64
};

uint64_t encoding_timeout_us(const struct request *r)
{
    uint64_t least_us = (uint64_t)r->fc->hook_timeout_ms * 1000;
    uint64_t timeout_us = (uint64_t)(r->fc->timeout_ms ? r->fc->timeout_ms : TIMEOUT_INFINITY_MS) * 1000;
    bool has_used_time = r->tries.was_sent && !request_has_stream(r);
    uint64_t used_us = has_used_time ? r->gw->o.timers->now_us - r->tries.called_us : 0;
    return timeout_us > used_us + least_us ? timeout_us - used_us : least_us;
}

/* Returns the FunConfig on which to remember that the function returns structs. A FunConfig that a before hook has
 * returned is freed with its call, so the one that the hook was given is used. */
static struct fun_config *lasting_config(const struct request *r)
{
    return r->fc->given ? r->fc->given : r->fc;
}

void encoding_note_structs(const struct request *r)
{
    lasting_config(r)->encoding_calls_left = CALLS_AFTER_STRUCTS;
}

static bool can_take_json(const struct request *r)
{
    const struct gateway_options *o = &r->gw->o;
    bool wants_terms = o->client.wants_terms && o->client.wants_terms(o->client.ctx, r->channel);
    return o->max_packet_bytes > PACKET_OVERHEAD && !wants_terms;
}

static bool suits_call(const struct request *r)
{
    bool shows_term = r->fc->after_execute.present || r->fc->result_encoder.present;
    bool may_be_repeated = r->fc->retry_mode != RETRY_NONE || is_on(r->gw->o.set.fallback_on_exit);
    return !shows_term && !may_be_repeated && !request_has_stream(r) && answer_is_heard(r) && can_take_json(r);
}

/* Returns the size up to which a result may grow when the node encodes its structs, since JSON may be longer than a
 * term. The result must still fit into a packet, and into the memory quota of a client that reads slowly. */
static size_t growth_limit(const struct gateway_options *o)
{
    size_t packet = o->max_packet_bytes - PACKET_OVERHEAD, kept = o->set.max_kept_bytes / KEPT_FRACTION;
    return packet < kept ? packet : kept;
}

void encoding_ask(struct request *r)
{
    const struct call_ops *call = &r->gw->o.call;
    r->asks_encoding = r->fc->encoding_calls_left > 0 && call->ask_encoding && suits_call(r);
    if (r->asks_encoding)
        call->ask_encoding(call->ctx, growth_limit(&r->gw->o));
}

bool encoding_take_result(const struct request *r, struct slice value, struct slice *result)
{
    struct term_reader t = term_reader(value);
    if (!r->asks_encoding)
        return false;
    bool is_encoded = term_read_tagged_of(&t, "$encoded", 2) && term_read_last(&t, result) == BG_OK;
    if (is_encoded)
        encoding_note_structs(r);
    else if (lasting_config(r)->encoding_calls_left > 0)
        lasting_config(r)->encoding_calls_left--;
    return is_encoded;
}

bool encoding_is_pending(const struct request *r, struct slice value)
{
    return r->asks_encoding && slice_eq(value, SLICE_LIT(CALL_ENCODING_PENDING));
}

bool encoding_suits_stream(const struct request *r)
{
    return request_has_stream(r) && r->fc->exposure != NOT_EXPOSED && can_take_json(r);
}

void encoding_put_stream_pair(const struct request *r, struct buf *out)
{
    term_put_atom(out, "item_encoder");
    term_put_tuple(out, 2);
    term_put_atom(out, beamgate_json.name);
    term_put_uint(out, encoding_timeout_us(r) / 1000);
}

bool encoding_read_time(struct slice msg, uint64_t *us)
{
    struct term_reader t = term_reader(msg);
    int64_t spent;
    if (!term_read_tagged_of(&t, "$encoding_us", 2) || term_read_int(&t, &spent) != BG_OK)
        return false;
    *us = spent > 0 && spent <= UINT32_MAX ? (uint64_t)spent : 0;
    return true;
}
