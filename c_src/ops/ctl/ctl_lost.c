/* ctl_lost.c: see ctl_lost.h. */
#include "ctl_lost.h"

#include <stdio.h>

#include "base/text.h"
#include "ctl_print.h"

/* Returns NULL if the service has a node. */
static const char *why_unserved(const json_t *row)
{
    const json_t *borrowers = json_object_get(row, "borrowers");
    if (json_array_size(borrowers) > 0 || json_array_size(json_object_get(row, "ready_nodes")) > 0)
        return NULL;
    return json_string_value(json_array_get(json_object_get(row, "troubles"), 0));
}

static bool was_served(const json_t *before, const json_t *service)
{
    for (size_t i = 0; i < json_array_size(before); i++) {
        const json_t *row = json_array_get(before, i);
        if (json_equal(json_object_get(row, "service"), service))
            return !why_unserved(row);
    }
    return false;
}

static void tell_lost_services(const json_t *before, const json_t *after)
{
    for (size_t i = 0; i < json_array_size(after); i++) {
        const json_t *service = json_object_get(json_array_get(after, i), "service");
        const char *reason = why_unserved(json_array_get(after, i));
        struct buf line = {0};
        if (!reason || !was_served(before, service))
            continue;
        ctl_put_safe(slice_optional(json_string_value(service)), &line);
        buf_puts(&line, " has no ready node after the upgrade. ");
        ctl_put_safe(slice_str(reason), &line);
        if (buf_ok(&line))
            (void)fprintf(stderr, "beamgate ctl: the service %.*s\n", (int)line.len, (const char *)line.data);
        buf_fini(&line);
    }
}

/* Another figure in the text makes a new finding: more functions may have stopped for the same reason. */
static bool was_found(const json_t *before, const json_t *finding)
{
    for (size_t i = 0; i < json_array_size(before); i++)
        if (json_equal(json_object_get(json_array_get(before, i), "text"), json_object_get(finding, "text")))
            return true;
    return false;
}

static void tell_new_errors(const json_t *before, const json_t *after)
{
    for (size_t i = 0; i < json_array_size(after); i++) {
        const json_t *finding = json_array_get(after, i);
        const struct slice severity = slice_optional(json_string_value(json_object_get(finding, "severity")));
        struct buf line = {0};
        if (!slice_is(severity, "error") || was_found(before, finding))
            continue;
        ctl_put_safe(slice_optional(json_string_value(json_object_get(finding, "text"))), &line);
        if (buf_ok(&line))
            (void)fprintf(stderr, "beamgate ctl: health has a new error: %.*s\n", (int)line.len,
                          (const char *)line.data);
        buf_fini(&line);
    }
}

json_int_t ctl_pending_errors(const struct ctl_condition *c)
{
    const json_t *own = json_object_get(json_object_get(c->health, "checks"), "beamgate");
    return json_integer_value(json_object_get(own, "pending_errors"));
}

void ctl_tell_losses(const struct ctl_condition *before, const struct ctl_condition *after)
{
    tell_lost_services(before->services, after->services);
    tell_new_errors(ctl_findings(before->health), ctl_findings(after->health));
}

void ctl_condition_fini(struct ctl_condition *c)
{
    json_decref(c->services);
    json_decref(c->health);
}
