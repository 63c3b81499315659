/* ctl_certificates.c: `beamgate ctl certificates` shows the names of acme.hosts, and can end their pauses. */
#include "ctl_job.h"

#include "base/text.h"
#include "ops/facts/fact_json.h"

static const struct fact_column columns[] = {
    FACT_COLUMN("host", TEXT, "HOST", EACH),
    FACT_COLUMN("expires", TEXT, "EXPIRES", EACH),
    FACT_COLUMN("trusted", FLAG, "TRUSTED", EACH),
    FACT_COLUMN("failures", NUMBER, "FAILURES", EACH),
    FACT_COLUMN("next_attempt", TEXT, "NEXT ATTEMPT", EACH),
    FACT_COLUMN("file", TEXT, "", EACH),
    FACT_COLUMN("reason", TEXT, "", EACH),
};

const struct fact_table ctl_certificates_table = {
    .name = "certificates", .columns = columns, .columns_count = ARRAY_SIZE(columns), .keys = 1};

static struct slice unless_empty(const char *text)
{
    return text[0] ? slice_str(text) : SLICE_NONE;
}

enum ctl_step ctl_step_certificates(struct ctl_job *job, struct buf *out)
{
    const struct ctl_options *o = job->o;
    struct ctl_certificate c;
    if (ctl_request_option(&job->request, "retry").ptr && o->retry_certificates(o->ctx, &job->error) != BG_OK)
        return CTL_FAILED;
    for (uint32_t n = 0; o->certificate_at && o->certificate_at(o->ctx, n, &c); n++) {
        const struct fact_cell row[] = {{.text = slice_str(c.host)},
                                        {.text = unless_empty(c.expires)},
                                        {.number = c.is_trusted},
                                        {.number = c.failures},
                                        {.text = unless_empty(c.next_attempt)},
                                        {.text = slice_optional(c.file)},
                                        {.text = slice_optional(c.reason)}};
        buf_puts(out, "{\"row\":");
        fact_put_object(&ctl_certificates_table, row, out);
        buf_puts(out, "}\n");
    }
    return CTL_DONE;
}
