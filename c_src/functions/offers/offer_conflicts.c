/* offer_conflicts.c: see offer_conflicts.h. This file only reports, and has no influence on which FunConfig is used. */
#include "offer_conflicts.h"

#include "functions/rules/function_name.h"

void offer_conflicts_note(struct offer_reader *o, struct slice config)
{
    struct slice named = fun_config_field_text(config, "service");
    if (!o->other_service[0] && named.len > 0 && !slice_eq(named, o->service->name))
        slice_cstr(named, o->other_service, sizeof(o->other_service));
}

static void report_replaced(const struct offer_reader *o, const struct fun_config *earlier,
                            const struct fun_config *later, bool is_new)
{
    struct fun_config_reasons why = {.count = 0};
    struct buf dropped = {0};
    struct buf serving = {0};
    function_name_put(&dropped, earlier->mfa.module, earlier->mfa.function);
    function_name_put(&serving, later->mfa.module, later->mfa.function);
    fun_config_reason(&why, "a later FunConfig has the same request_type and version, and replaces this one");
    if (!slice_eq(buf_slice(&dropped), buf_slice(&serving)))
        fun_config_reason(&why, "%.*s serves in place of %.*s", (int)serving.len, (const char *)serving.data,
                          (int)dropped.len, (const char *)dropped.data);
    config_failed_record(o->service->store->failed, earlier->term, o->service->name, &why, o->source,
                         o->source == CONFIG_PULL ? o->sender : SLICE_NONE, clock_wall_ms());
    if (is_new)
        log_limited(LOG_WARNING, "config", "two FunConfigs have the same request_type",
                    "service=%s node=%s request_type=%s serves=%s dropped=%s hint=\"%s\"", log_text(o->service->name),
                    log_text(o->sender), log_text(later->request_type), log_text(buf_slice(&serving)),
                    log_text(buf_slice(&dropped)),
                    "the later one is used, with its permission; give it another request_type or version");
    buf_fini(&dropped);
    buf_fini(&serving);
}

static bool are_equal(const struct offer_list *list, const struct offer_item *a, const struct offer_item *b)
{
    return a->definition == b->definition && slice_eq(offer_item_nodes(list, a), offer_item_nodes(list, b));
}

/* Reports the duplicates among items that all have the same request type. A FunConfig that is listed twice with
 * identical content is no conflict. */
static void report_versions(const struct offer_reader *o, struct offer_item *items, uint32_t count, bool is_new)
{
    struct map last_by_version = {0};
    for (uint32_t i = count; i-- > 0;) {
        const struct definition *d = items[i].definition;
        struct slice version = d->version.ptr ? d->version : SLICE_LIT("");
        const struct offer_item *last = map_get(&last_by_version, version);
        if (items[i].is_refused || (last && are_equal(o->list, last, &items[i])))
            continue;
        if (last)
            report_replaced(o, d->fc, last->definition->fc, is_new);
        else if (map_put(&last_by_version, version, &items[i]) != BG_OK)
            break;
    }
    map_fini(&last_by_version);
}

void offer_conflicts_report(const struct offer_reader *o, bool is_new)
{
    struct offer_item *items = o->list->items;
    uint32_t first = 0;
    for (uint32_t end = 1; end <= o->list->count; end++) {
        if (end < o->list->count && slice_eq(items[end].definition->type, items[first].definition->type))
            continue;
        if (end - first > 1)
            report_versions(o, items + first, end - first, is_new);
        first = end;
    }
    if (is_new && o->other_service[0])
        log_limited(LOG_WARNING, "config", "a FunConfig names another service",
                    "service=%s named=%s node=%s hint=\"%s\"", log_text(o->service->name),
                    log_text(slice_str(o->other_service)), log_text(o->sender),
                    "clients must use the first name, which is that of services[].service");
}
