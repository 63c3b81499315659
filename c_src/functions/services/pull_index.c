/*
 * pull_index.c: turns an entry with otp_app into the services that it stands for (S-8000..S-8003).
 *
 * Such an entry is an index: it is pulled like a service, but its nodes answer with names. Each name becomes a found
 * service, which is pulled from the same nodes like any other. A found service stays while its index does. A release
 * without it answers with an empty list, and so its functions go.
 */
#include "config_pull.h"

#include "base/log.h"
#include "codec/term/term_pairs.h"

/* ---- what the nodes have named ---- */

static struct term_reader read_names(struct slice list)
{
    struct term_reader r = term_reader(list);
    uint32_t count = 0;
    return list.len > 0 && term_read_list(&r, &count) == BG_OK && count > 0 ? r : term_reader(SLICE_LIT(""));
}

static bool has_name(const struct pulled_service *index, struct slice service)
{
    struct slice name;
    list_each (p, struct node_pull, link, &index->pulls)
        for (struct term_reader r = read_names(buf_slice(&p->names)); term_read_binary(&r, &name) == BG_OK;)
            if (slice_eq(name, service))
                return true;
    return false;
}

/* Nodes of one release answer alike, and their list is read once. */
static bool repeats_names(const struct node_pull *p)
{
    list_each (earlier, struct node_pull, link, &p->s->pulls)
        if (slice_eq(buf_slice(&earlier->names), buf_slice(&p->names)))
            return earlier != p;
    return false;
}

/* ---- who serves a name ---- */

static void add_found(const struct pulled_service *index, struct slice service)
{
    struct err e = {0};
    struct service_config config = index->config;
    config.service = service;
    config.found_by = index->config.service;
    config.nodes = index->index.nodes;
    config.nodes_count = index->index.nodes_count;
    if (config_puller_add(index->puller, &config, &e) != BG_OK)
        log_limited(LOG_ERROR, "config", "service refused", "service=%s reason=%s", log_text(service),
                    log_text(slice_str(e.text)));
}

/* An index takes a name from a push's pull, as a named entry does. */
static bool is_free(const struct pulled_service *holder)
{
    return !holder || holder->is_retired || holder->config.start == PULL_PUSHED;
}

static bool was_found_by(const struct pulled_service *s, const struct pulled_service *index)
{
    return slice_eq(s->config.found_by, index->config.service);
}

static bool has_functions(const struct pulled_service *s)
{
    return config_db_source_count(s->o->store->db, s->config.service) > 0;
}

static bool has_rival(const struct pulled_service *index, struct slice service)
{
    const struct config_puller *puller = index->puller;
    for (uint32_t i = 0; i < puller->count; i++)
        if (puller->services[i] != index && has_name(puller->services[i], service))
            return true;
    return false;
}

/* A named entry wins. Between two indexes nothing is guessed: what serves stays, and nothing new is served (S-8002). */
static void claim(struct pulled_service *index, struct slice service)
{
    const struct pulled_service *holder = config_puller_find(index->puller, service);
    bool is_held = !is_free(holder);
    if (is_held && (!holder->config.found_by.len || was_found_by(holder, index)))
        return;
    if (has_rival(index, service) || (is_held && has_functions(holder)))
        slice_cstr(service, index->index.contested, sizeof(index->index.contested));
    else
        add_found(index, service);
}

static void review_index(struct pulled_service *index)
{
    struct slice name;
    index->index.contested[0] = '\0';
    list_each (p, struct node_pull, link, &index->pulls) {
        struct term_reader r = read_names(repeats_names(p) ? SLICE_NONE : buf_slice(&p->names));
        for (uint32_t i = 0; i < PULL_SERVICES_MAX && term_read_binary(&r, &name) == BG_OK; i++)
            claim(index, name);
    }
    index->index.is_read = index->delivered_by[0] != '\0';
}

static void remove_retired(struct config_puller *puller, const struct pulled_service *s)
{
    struct offer_service *offers = offer_service_open(puller->o.store, s->config.service);
    (void)config_puller_delete(puller, s->config.service);
    if (!offers)
        return;
    size_t removed = offer_service_drop(offers, CONFIG_PULL);
    log_info("config", "service removed", "service=%s functions=%zu", log_text(offers->name), removed);
    offer_service_close(offers);
}

/* The review waits for each index's first answer or failure, so that its result does not depend on their order. */
void pull_index_review(struct config_puller *puller)
{
    for (uint32_t i = 0; i < puller->count; i++) {
        const struct pulled_service *s = puller->services[i];
        if (service_config_is_index(&s->config) && !s->tried_once && !s->delivered_by[0])
            return;
    }
    for (uint32_t i = 0; i < puller->count; i++)
        if (service_config_is_index(&puller->services[i]->config))
            review_index(puller->services[i]);
    for (uint32_t i = puller->count; i-- > 0;)
        if (puller->services[i]->is_retired)
            remove_retired(puller, puller->services[i]);
}

void pull_index_renew_found(const struct pulled_service *index)
{
    char name[FUN_CONFIG_NAME_MAX + 1];
    for (uint32_t i = 0; i < index->puller->count; i++) {
        const struct pulled_service *s = index->puller->services[i];
        if (was_found_by(s, index))
            add_found(index, slice_str(slice_cstr(s->config.service, name, sizeof(name))));
    }
}

void pull_index_retire_found(const struct pulled_service *index)
{
    for (uint32_t i = 0; i < index->puller->count; i++)
        index->puller->services[i]->is_retired |= was_found_by(index->puller->services[i], index);
}

/* ---- copies for other workers ---- */

/* An empty service may have no copy, so a new worker would wait for it while no node is up. */
void pull_index_save(const struct pulled_service *index, struct buf *out)
{
    struct term_list_mark names = term_list_open(out);
    for (uint32_t i = 0; i < index->puller->count; i++) {
        const struct pulled_service *s = index->puller->services[i];
        if (was_found_by(s, index) && has_functions(s)) {
            term_put_binary(out, s->config.service);
            names.count++;
        }
    }
    term_list_close(out, &names);
}

void pull_index_restore(struct pulled_service *index, struct slice saved)
{
    struct slice name;
    if (term_check(saved.ptr, saved.len, TERM_DEPTH_MAX, &(size_t){0}, NULL) != BG_OK)
        return;
    for (struct term_reader r = read_names(saved); term_read_binary(&r, &name) == BG_OK;)
        if (is_free(config_puller_find(index->puller, name)))
            add_found(index, name);
    slice_cstr(index->o->self, index->delivered_by, sizeof(index->delivered_by));
    pull_plan_review(index->puller);
}

uint64_t pull_index_changed_us(const struct pulled_service *index)
{
    uint64_t latest_us = index->pulled_at_us;
    for (uint32_t i = 0; i < index->puller->count; i++) {
        const struct pulled_service *s = index->puller->services[i];
        if (was_found_by(s, index) && s->offers->changed_us > latest_us)
            latest_us = s->offers->changed_us;
    }
    return latest_us;
}
