/*
 * request_native.c: functions that run on this gateway and on no node: those of relay groups. Everything before the call is
 * as for any other function: permission, rate limits, arguments.
 */
#include "request_native.h"

void gateway_set_native(struct gateway *gw, const struct native_ops *ops)
{
    gw->native = ops;
}

struct fun_config *native_find(const struct gateway *gw, struct slice service, struct slice type)
{
    return gw->native ? gw->native->find(gw->native->ctx, gw->o.db, service, type) : NULL;
}

bool native_asks(const struct fun_config *fc)
{
    return fc->nodes_kind != NODES_LOCAL && (fc->before_execute.present || fc->permission_callback.present ||
                                             fc->after_execute.present || fc->result_encoder.present);
}

bool native_run(const struct request *r, const struct asked *a, struct buf *result, struct failure *f)
{
    struct gateway *gw = r->gw;
    const struct native_call call = {
        .function = r->fc->mfa.function,
        .user = request_user(gw, a),
        .channel = r->channel,
        .client = r->asker->id,
        .request_id = request_text(r, r->request_id),
        .args = a->f.args,
    };
    const char *error = gw->native ? gw->native->run(gw->native->ctx, &call, result) : NULL;
    bool is_too_large = error && strcmp(error, failure_rows[FAILURE_MESSAGE_SIZE].text) == 0;
    if (error)
        *f = (struct failure){.kind = is_too_large ? FAILURE_MESSAGE_SIZE : FAILURE_DENIED, .text = slice_str(error)};
    else
        *f = (struct failure){.kind = gw->native ? FAILURE_INTERNAL : FAILURE_UNSUPPORTED};
    return gw->native && !error && buf_ok(result);
}
