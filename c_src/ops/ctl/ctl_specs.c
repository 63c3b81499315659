/* ctl_specs.c: `beamgate ctl specs` says where each type of each function comes from, and why some are missing. */
#include "ctl_job.h"

#include <stdlib.h>

#include "base/limit.h"
#include "base/text.h"
#include "functions/rules/arg_shape.h"
#include "functions/rules/config_walk.h"
#include "functions/services/function_docs.h"
#include "ops/facts/fact_json.h"
#include "ops/facts/facts.h"

static const struct fact_column columns[] = {
    FACT_COLUMN("service", TEXT, "SERVICE", SAME), FACT_COLUMN("request_type", TEXT, "FUNCTION", SAME),
    FACT_COLUMN("version", TEXT, "VERSION", SAME), FACT_COLUMN("part", TEXT, "PART", SAME),
    FACT_COLUMN("source", TEXT, "FROM", SAME),     FACT_COLUMN("type", TEXT, "TYPE", SAME),
    FACT_COLUMN("reason", TEXT, "WHY", SAME),
};

const struct fact_table ctl_specs_table = {
    .name = "specs", .columns = columns, .columns_count = ARRAY_SIZE(columns), .keys = 4};

struct ctl_specs {
    struct ctl_job *job;
    struct docs_waiter waiter;
    struct config_walk walk;
    struct buf *out;
};

static void put_row(const struct ctl_specs *s, const struct fun_config *fc, struct slice part, const char *source,
                    struct slice type, const char *reason)
{
    const struct fact_cell row[] = {{.text = fc->service},           {.text = fc->request_type},
                                    {.text = fc->version},           {.text = part},
                                    {.text = slice_str(source)},     {.text = type},
                                    {.text = slice_optional(reason)}};
    buf_puts(s->out, "{\"row\":");
    fact_put_object(&ctl_specs_table, row, s->out);
    buf_puts(s->out, "}\n");
}

/* Returns the reason that holds for all of a module's functions, or NULL. */
static const char *module_reason(const struct ctl_specs *s, const struct fun_config *fc, const struct function_doc *doc)
{
    if (fc->is_native)
        return "the gateway itself runs the function";
    if (function_docs_state(s->job->o->docs, fc) != DOCS_KNOWN)
        return "no node has answered";
    if (doc->is_unread)
        return "the node could not give its documentation; see the log";
    if (slice_is(doc->lack, "\"absent\""))
        return "the node lacks the module";
    if (slice_is(doc->lack, "\"stripped\""))
        return "the module is stripped; keep Docs and Dbgi in strip_beams";
    if (slice_is(doc->lack, "\"no_file\""))
        return "the module was compiled in memory, so it has no file to read";
    return NULL;
}

static const char is_off[] = "requests.spec_arguments is off";

/* Returns why a rule of a @spec refuses nothing, or NULL if it does. */
static const char *unenforced(const struct ctl_specs *s)
{
    const struct limits_settings *limits = &s->job->o->facts->live->limits;
    for (uint32_t i = 0; i < limits->dry_run_count; i++)
        if (limit_by_option(slice_str(limits->dry_run[i])) == LIMIT_SPEC_ARGUMENTS)
            return "requests.spec_arguments is in limits.dry_run";
    return function_docs_options(s->job->o->docs).spec_arguments ? NULL : is_off;
}

static const char *argument_reason(const struct ctl_specs *s, enum arg_source source, const struct function_doc *doc,
                                   const char *no_spec)
{
    static const char *const reasons[] = {
        [ARG_NO_SPEC] = "the module's file is not the code that runs",
        [ARG_ADDS_NOTHING] = "the @spec adds nothing that JSON can say",
        [ARG_CONTRADICTED] = "the @spec contradicts the FunConfig",
        [ARG_DEFAULT_CONTRADICTED] = "the default value contradicts the @spec",
        [ARG_TOO_LARGE] = "the type in the @spec is too large",
    };
    if (unenforced(s) == is_off)
        return is_off;
    return doc->has_spec ? reasons[source] : no_spec;
}

/* The function whose arguments are being listed. */
struct listing {
    const struct ctl_specs *s;
    const struct fun_config *fc;
};

static void put_place(void *ctx, struct slice path, struct slice words)
{
    const struct listing *l = ctx;
    put_row(l->s, l->fc, path, "@spec", words, unenforced(l->s));
}

/* An argument's own row has the type that holds now. */
static void put_argument(struct listing *l, const struct arg_spec *arg, const struct arg_shape *shape,
                         const char *reason)
{
    const char *why_not = unenforced(l->s);
    bool holds = shape && !why_not;
    struct buf type = {0}, demand = {0};
    if (holds)
        arg_shape_put_words(&type, shape);
    else
        buf_printf(&type, ":%s", arg_type_name(arg->type));
    if (shape && why_not) {
        buf_printf(&demand, "%s; the @spec would demand: ", why_not);
        arg_shape_put_words(&demand, shape);
        buf_putc(&demand, '\0');
        reason = buf_ok(&demand) ? (const char *)demand.data : why_not;
    }
    put_row(l->s, l->fc, arg->name, holds ? "@spec" : "FunConfig", buf_slice(&type), reason);
    l->s->out->failed |= !buf_ok(&type) || (shape && !arg_shape_each_place(shape, arg->name, put_place, l));
    buf_fini(&type);
    buf_fini(&demand);
}

static void put_arguments(const struct ctl_specs *s, const struct fun_config *fc, const struct function_doc *doc,
                          const char *no_spec)
{
    struct listing l = {s, fc};
    struct arg_shapes *shapes = arg_shapes_new(fc, doc->demanded);
    for (uint32_t i = 0; shapes && i < fc->args_count; i++)
        put_argument(&l, &fc->args[i], shapes->of[i].shape, argument_reason(s, shapes->of[i].source, doc, no_spec));
    s->out->failed |= !shapes;
    arg_shapes_free(shapes);
}

/* Returns NULL if the result has a type. */
static const char *result_reason(const struct fun_config *fc, const struct function_doc *doc, const char *no_spec)
{
    if (doc->plain.result.len || doc->named.result.len)
        return NULL;
    if (!doc->has_spec)
        return no_spec;
    if (fc->response_type == RESPONSE_STREAM)
        return "no @type FUNCTION_item describes the chunks";
    if (fc->result_encoder.present || fc->after_execute.present)
        return "a result_encoder or an after_execute hook may change it";
    return "the @spec allows any value, or is too large";
}

static void put_function(void *ctx, const struct fun_config *fc, bool latest)
{
    const struct ctl_specs *s = ctx;
    const struct ctl_request *request = &s->job->request;
    (void)latest;
    if (request->argc > 0 && !slice_eq(request->args[0], fc->service))
        return;
    const struct function_doc doc = function_docs_find(s->job->o->docs, fc);
    const char *general = module_reason(s, fc, &doc);
    const char *no_spec = general ? general : "the function has no @spec of this arity";
    const char *no_doc = general ? general : "the function has no @doc, or the release has stripped it";
    const char *untyped = result_reason(fc, &doc, no_spec);
    put_row(s, fc, SLICE_LIT("(description)"), doc.description.len ? "@doc" : "none", SLICE_NONE,
            doc.description.len ? NULL : no_doc);
    if (fc->response_type != RESPONSE_NONE)
        put_row(s, fc, SLICE_LIT("(result)"), untyped ? "none" : "@spec", SLICE_NONE, untyped);
    put_arguments(s, fc, &doc, no_spec);
}

static void on_docs(struct docs_waiter *w)
{
    struct ctl_job *job = container_of(w, struct ctl_specs, waiter)->job;
    job->waits = false;
    ctl_tell(job);
}

static void end_specs(struct ctl_job *job)
{
    function_docs_cancel(&job->specs->waiter);
    config_walk_end(&job->specs->walk);
    free(job->specs);
}

enum ctl_step ctl_step_specs(struct ctl_job *job, struct buf *out)
{
    if (!job->specs && (job->specs = calloc(1, sizeof(*job->specs))) != NULL) {
        *job->specs = (struct ctl_specs){.job = job, .waiter.ready = on_docs};
        job->end = end_specs;
        function_docs_want_arguments(job->o->docs);
        if (!function_docs_refresh(job->o->docs, &job->specs->waiter))
            return CTL_WAIT;
    }
    struct ctl_specs *s = job->specs;
    if (!s || (!s->walk.heap && config_walk_begin(&s->walk, job->o->facts->db) != BG_OK)) {
        err_set(&job->error, BG_ENOMEM, 0, "no memory for the answer");
        return CTL_FAILED;
    }
    s->out = out;
    return config_walk_step(&s->walk, put_function, s) ? CTL_MORE : CTL_DONE;
}
