/*
 * config_otel.c: what OpenTelemetry's usual environment says, for options that the file leaves at their defaults.
 *
 * These variables are often set for all programs of a host. So one that is of no use here is a warning, as OpenTelemetry
 * wants it, and does not keep the gateway from starting.
 */
#include "config_schema.h"

#include <stdlib.h>

#include "codec/baggage.h"

enum { ONE_IN_MAX = 1000000000 };

static bool is_set(const char *value)
{
    return value && value[0];
}

static void take_text(char **member, const char *usual, const char *variable, const char *value, option_check_fn *check,
                      struct config_report *report)
{
    bool said = *member && !(usual && strcmp(*member, usual) == 0);
    const char *problem = !said && is_set(value) ? check(value) : NULL;
    if (problem)
        config_warning(report, variable, 0, "%s %s; it is ignored", log_text(slice_str(value)), problem);
    else if (!said && is_set(value))
        config_replace_text(member, value);
}

/* 0.01 is one in 100. False: it is no part of 1. */
static bool one_in(const char *ratio, uint32_t *n)
{
    char *end = NULL;
    double part = is_set(ratio) ? strtod(ratio, &end) : 1;
    if (!(part >= 0 && part <= 1) || (end && *end))
        return false;
    *n = part * ONE_IN_MAX < 1 ? 0 : (uint32_t)(1 / part + 0.5);
    return true;
}

static void take_sampler(struct opentelemetry_settings *t, const struct otel_environment *env, struct config_report *report)
{
    const char *name = env->sampler;
    if (t->one_in || !is_set(name))
        return;
    if (strcmp(name, "always_off") == 0)
        config_replace_text(&t->endpoint, NULL);
    else if (strcmp(name, "always_on") == 0 || strcmp(name, "parentbased_always_on") == 0)
        t->one_in = 1;
    else if (strcmp(name, "parentbased_traceidratio") != 0 && strcmp(name, "parentbased_always_off") != 0)
        config_warning(report, "OTEL_TRACES_SAMPLER", 0, "%s is not known here; it is ignored. Use parentbased_traceidratio, "
                       "parentbased_always_on, parentbased_always_off, always_on or always_off", log_text(slice_str(name)));
    else if (strcmp(name, "parentbased_traceidratio") == 0 && !one_in(env->sampler_arg, &t->one_in))
        config_warning(report, "OTEL_TRACES_SAMPLER_ARG", 0, "%s is not a number from 0 to 1; no traces are started",
                       log_text(slice_str(env->sampler_arg)));
}

/* The service may also be named among the attributes. */
static void take_name(struct opentelemetry_settings *t, const struct otel_environment *env, struct config_report *report)
{
    static const char usual[] = "beamgate";
    struct buf name;
    buf_init(&name, 0);
    if (!is_set(env->service) && t->resource_attributes &&
        baggage_get(slice_str(t->resource_attributes), SLICE_LIT("service.name"), &name))
        buf_putc(&name, '\0');
    take_text(&t->service_name, usual, "OTEL_SERVICE_NAME", name.len ? (const char *)name.data : env->service,
              config_check_name, report);
    buf_fini(&name);
}

void config_take_otel(struct opentelemetry_settings *t, const struct otel_environment *env, struct config_report *report)
{
    take_text(&t->endpoint, NULL, "OTEL_EXPORTER_OTLP_ENDPOINT", env->endpoint, config_check_endpoint, report);
    take_text(&t->resource_attributes, NULL, "OTEL_RESOURCE_ATTRIBUTES", env->attributes, config_check_attributes, report);
    take_name(t, env, report);
    take_sampler(t, env, report);
}
