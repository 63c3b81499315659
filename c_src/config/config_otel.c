/*
 * config_otel.c: what OpenTelemetry's usual environment says, for options that the file leaves at their defaults.
 *
 * These variables are often set for all programs of a host. So one that is of no use here is a warning, as OpenTelemetry
 * wants it, and does not keep the gateway from starting.
 */
#include "config_schema.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"
#include "codec/http/baggage.h"
#include "codec/http/http_head.h"
#include "net/http_client.h"

enum { ONE_IN_MAX = 1000000000 };

static bool is_set(const char *value)
{
    return value && value[0];
}

static const char *variable_of(const struct otel_environment *env, const char *name)
{
    return env->get ? env->get(name) : NULL;
}

static void turn_off(struct opentelemetry_settings *t)
{
    config_replace_text(&t->endpoint, NULL);
    config_replace_text(&t->traces_endpoint, NULL);
}

static void take_text(char **member, const char *usual, const char *variable, const char *value, option_check_fn *check,
                      struct config_report *report)
{
    bool said = *member && !(usual && strcmp(*member, usual) == 0);
    const char *problem = !said && is_set(value) ? check(value) : NULL;
    if (problem)
        config_warning(report, variable, 0, "%s %s; it is ignored",
                       strstr(variable, "HEADERS") || strchr(value, '@') ? "its value" : log_text(slice_str(value)), problem);
    else if (!said && is_set(value))
        config_replace_text(member, value);
}

/* 0.01 is one in 100. Of two neighbours, the N counts whose 1/N is nearer. False: it is no part of 1. */
static bool one_in(const char *ratio, uint32_t *n)
{
    char *end = NULL;
    double part = is_set(ratio) ? strtod(ratio, &end) : 1;
    if (!(part >= 0 && part <= 1) || (end && *end))
        return false;
    *n = part * (double)ONE_IN_MAX < 1 ? 0 : (uint32_t)(1 / part);
    if (*n && *n < ONE_IN_MAX && 1.0 / *n - part > part - 1.0 / (*n + 1))
        ++*n;
    return true;
}

static void take_sampler(struct opentelemetry_settings *t, const struct otel_environment *env, struct config_report *report)
{
    const char *name = variable_of(env, "OTEL_TRACES_SAMPLER"), *arg = variable_of(env, "OTEL_TRACES_SAMPLER_ARG");
    if (t->one_in || !is_set(name))
        return;
    bool by_parent = strncasecmp(name, "parentbased_", 12) == 0;
    const char *root = by_parent ? name + 12 : name;
    if (strcasecmp(root, "always_off") == 0) {
        if (!by_parent)
            turn_off(t);
        return;
    }
    if (strcasecmp(root, "always_on") == 0) {
        t->one_in = 1;
    } else if (strcasecmp(root, "traceidratio") != 0) {
        config_warning(report, "OTEL_TRACES_SAMPLER", 0, "%s is not known here; it is ignored. Use always_on, always_off or "
                       "traceidratio, each also with parentbased_", log_text(slice_str(name)));
        return;
    } else if (!one_in(arg, &t->one_in)) {
        config_warning(report, "OTEL_TRACES_SAMPLER_ARG", 0, "%s is not a number from 0 to 1; no traces are started",
                       log_text(slice_str(arg)));
        return;
    }
    if (!by_parent)
        t->ignore_parent = TOGGLE_ON;
}

/* Tells whether a later pair of the list has this name. Pairs that are malformed are passed over. */
static bool comes_again(struct slice rest, struct slice name)
{
    struct buf value = {0};
    bool found = false;
    while (rest.len && !found)
        found = baggage_get(slice_split(&rest, ','), name, &value);
    buf_fini(&value);
    return found;
}

/* Takes each pair of a list that passes the check by itself, so that one flaw does not lose the others. Of a repeated
 * name the last pair counts. A pair is named by its place, because it may hold a secret. */
static void take_list(char **member, const char *variable, const char *value, option_check_fn *check,
                      struct config_report *report)
{
    struct buf kept = {0}, pair = {0};
    struct slice rest = *member ? SLICE_NONE : slice_optional(value);
    for (unsigned place = 1; rest.len; place++) {
        struct slice text = http_trim(slice_split(&rest, ',')), after_name = text;
        buf_reset(&pair);
        buf_add_slice(&pair, text);
        buf_putc(&pair, '\0');
        if (!text.len || !buf_ok(&pair))
            continue;
        const char *problem = check((const char *)pair.data);
        if (!problem && comes_again(rest, http_trim(slice_split(&after_name, '='))))
            problem = "has a name that comes again";
        if (problem)
            config_warning(report, variable, 0, "its part %u %s; that part is ignored", place, problem);
        else
            buf_printf(&kept, "%s%s", kept.len ? "," : "", (const char *)pair.data);
    }
    buf_putc(&kept, '\0');
    take_text(member, NULL, variable, buf_ok(&kept) ? (const char *)kept.data : NULL, check, report);
    buf_fini(&kept);
    buf_fini(&pair);
}

static void warn_of_own_attributes(const char *attributes, struct config_report *report)
{
    static const char *const own[] = {"service.version", "service.instance.id"};
    for (size_t i = 0; i < ARRAY_SIZE(own); i++)
        if (comes_again(slice_optional(attributes), slice_str(own[i])))
            config_warning(report, "opentelemetry.resource_attributes", 0, "%s is ignored: the gateway sends its own", own[i]);
}

/* The service may also be named among the attributes. */
static void take_name(struct opentelemetry_settings *t, const struct otel_environment *env, struct config_report *report)
{
    static const char usual[] = "beamgate";
    const char *service = variable_of(env, "OTEL_SERVICE_NAME");
    struct buf name;
    buf_init(&name, 0);
    if (!is_set(service) && t->resource_attributes &&
        baggage_get(slice_str(t->resource_attributes), SLICE_LIT("service.name"), &name))
        buf_putc(&name, '\0');
    take_text(&t->service_name, usual, "OTEL_SERVICE_NAME", name.len ? (const char *)name.data : service,
              config_check_name, report);
    buf_fini(&name);
}

bool config_is_header_name(struct slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (name.ptr[i] <= ' ' || name.ptr[i] > '~' || strchr("\"(),/:;<=>?@[\\]{}", name.ptr[i]))
            return false;
    return name.len > 0;
}

static const char *check_headers(const char *text)
{
    struct slice rest = slice_str(text), name;
    struct buf values;
    int rc = BG_OK;
    bool ok = true;
    buf_init(&values, 0);
    while (ok && (rc = baggage_next(&rest, &name, &values)) == BG_OK)
        ok = config_is_header_name(name) && !slice_eq_nocase(name, SLICE_LIT("content-length")) &&
             !slice_eq_nocase(name, SLICE_LIT("content-type")) && !slice_eq_nocase(name, SLICE_LIT("transfer-encoding"));
    for (size_t i = 0; i < values.len; i++)
        ok = ok && values.data[i] >= ' ' && values.data[i] != 0x7f;
    buf_fini(&values);
    return ok && rc == BG_EGONE ? NULL : "is no list of headers that can be added; write api-key=KEY,other=a%20b";
}

/* The variable for traces alone goes before the general one. */
static void take_exporter_text(char **member, const char *what, option_check_fn *check, const struct otel_environment *env,
                               struct config_report *report)
{
    char name[64];
    snprintf(name, sizeof(name), "OTEL_EXPORTER_OTLP_TRACES_%s", what);
    if (!is_set(variable_of(env, name)))
        snprintf(name, sizeof(name), "OTEL_EXPORTER_OTLP_%s", what);
    if (check == check_headers)
        take_list(member, name, variable_of(env, name), check, report);
    else
        take_text(member, NULL, name, variable_of(env, name), check, report);
}

static const char *check_protocol(const char *text)
{
    return strcmp(text, "http/json") == 0 ? NULL : "is not supported: spans are sent as http/json";
}

static const char *check_none(const char *text)
{
    return strcmp(text, "none") == 0 ? NULL : "is not supported";
}

static void warn_of_unsupported(const struct otel_environment *env, struct config_report *report)
{
    static const char *const others[] = {"COMPRESSION", "TIMEOUT", "CLIENT_CERTIFICATE", "CLIENT_KEY"};
    char *unused = NULL;
    take_exporter_text(&unused, "PROTOCOL", check_protocol, env, report);
    for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
        config_replace_text(&unused, NULL);
        take_exporter_text(&unused, others[i], check_none, env, report);
    }
    config_replace_text(&unused, NULL);
}

/* These switches also overrule the file, because they are how an operator turns all tracing of a host off. */
static bool is_disabled(const struct otel_environment *env, struct config_report *report)
{
    const char *disabled = variable_of(env, "OTEL_SDK_DISABLED"), *exporters = variable_of(env, "OTEL_TRACES_EXPORTER");
    if (is_set(disabled) && strcasecmp(disabled, "true") == 0)
        return true;
    if (is_set(disabled) && strcasecmp(disabled, "false") != 0)
        config_warning(report, "OTEL_SDK_DISABLED", 0, "%s is neither true nor false; it is ignored",
                       log_text(slice_str(disabled)));
    if (!is_set(exporters))
        return false;
    for (struct slice rest = slice_str(exporters); rest.len;)
        if (slice_eq_nocase(http_trim(slice_split(&rest, ',')), SLICE_LIT("otlp")))
            return false;
    if (strcasecmp(exporters, "none") == 0)
        return true;
    config_warning(report, "OTEL_TRACES_EXPORTER", 0, "%s is not known here; it is ignored. Use otlp or none",
                   log_text(slice_str(exporters)));
    return false;
}

void config_take_otel(struct opentelemetry_settings *t, const struct otel_environment *env, struct config_report *report)
{
    static const char traces[] = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", base[] = "OTEL_EXPORTER_OTLP_ENDPOINT",
                      attributes[] = "OTEL_RESOURCE_ATTRIBUTES";
    if (t->headers && check_headers(t->headers)) /* The option's table would quote the value, which is a secret. */
        config_error(report, "opentelemetry.headers", 0, "its value %s", check_headers(t->headers));
    if (t->ca_file && file_access(t->ca_file, R_OK) != 0)
        config_error(report, "opentelemetry.ca_file", 0, "%s cannot be read: %s", t->ca_file, strerror(errno));
    if (!t->endpoint)
        take_text(&t->traces_endpoint, NULL, traces, variable_of(env, traces), config_check_endpoint, report);
    take_text(&t->endpoint, NULL, base, variable_of(env, base), config_check_endpoint, report);
    take_list(&t->resource_attributes, attributes, variable_of(env, attributes), config_check_attributes, report);
    take_name(t, env, report);
    take_sampler(t, env, report);
    if ((t->endpoint || t->traces_endpoint) && is_disabled(env, report))
        turn_off(t);
    if (!t->endpoint && !t->traces_endpoint)
        return;
    take_exporter_text(&t->headers, "HEADERS", check_headers, env, report);
    take_exporter_text(&t->ca_file, "CERTIFICATE", config_check_name, env, report);
    warn_of_unsupported(env, report);
    warn_of_own_attributes(t->resource_attributes, report);
    struct err why;
    if (t->ca_file && http_client_check_ca_file(t->ca_file, &why) != BG_OK)
        config_warning(report, "opentelemetry.ca_file", 0, "%s", why.text);
}
