/*
 * hosted_choice.c: the one endpoint of an application whose entry names none (N-2105). Each node offers the endpoint
 * that it runs alone, and the nodes have to agree.
 */
#include "node.h"

#include <stdio.h>

#include "base/text.h"

/* The first choice waits so long for other nodes to be found, to be connected, and to answer. */
enum { FINDING_US = 100 * 1000, DIALLING_US = 1000 * 1000, ANSWERING_US = 5 * 1000 * 1000 };
/* An endpoint on loopback waits so long for a node that has connected to end its boot. */
enum { BOOTING_US = 60 * 1000 * 1000 };

const char choice_pending[] = "the other nodes have not told their endpoints yet";

static bool counts(const struct app_node *n)
{
    return n->member && !n->stopping && node_is_linked(n);
}

static bool is_dialling(const struct app *app)
{
    struct missing_node m;
    for (size_t pos = 0; cluster_next_missing(app->h->o.cluster, &pos, &m);)
        if (!m.reason[0] &&
            (node_named(app, m.node) || (app->members->patterns_count && node_registry_fits(app->h->o.nodes, m.node))))
            return true;
    return false;
}

static bool awaits_others(struct app *app)
{
    uint64_t now_us = app->h->o.timers->now_us;
    if (app->nodes_count == 1 && !app->members->patterns_count)
        return false;
    if (!app->choice.since_us)
        app->choice.since_us = now_us;
    uint64_t waited_us = now_us - app->choice.since_us;
    for (uint32_t i = 0; i < app->nodes_count && waited_us < ANSWERING_US; i++)
        if (counts(app->nodes[i]) && app->nodes[i]->offer.kind == OFFER_UNKNOWN)
            return true;
    return (app->members->patterns_count && waited_us < FINDING_US) || (waited_us < DIALLING_US && is_dialling(app));
}

static const struct app_node *find_rival(const struct app_node *n)
{
    for (uint32_t i = 0; i < n->app->nodes_count; i++) {
        const struct app_node *other = n->app->nodes[i];
        bool differs = other->offer.kind == OFFER_ONE && strcmp(other->offer.endpoints, n->offer.endpoints) != 0;
        if (counts(other) && differs)
            return other;
    }
    return NULL;
}

static const struct app_node *find_booting(const struct app *app)
{
    for (uint32_t i = 0; i < app->nodes_count; i++) {
        const struct app_node *n = app->nodes[i];
        if (counts(n) && (n->offer.kind == OFFER_BOOTING || n->offer.kind == OFFER_UNKNOWN) &&
            app->h->o.timers->now_us - n->up_us < BOOTING_US)
            return n;
    }
    return NULL;
}

void choice_note(struct app_node *n, enum offer_kind kind, struct slice endpoints)
{
    struct endpoint_choice *choice = &n->app->choice;
    if (!slice_take(&endpoints, SLICE_LIT("Elixir.")))
        (void)slice_take(&endpoints, SLICE_LIT(":"));
    n->offer.kind = kind;
    n->offer.is_refused = false;
    slice_cstr(endpoints, n->offer.endpoints, sizeof(n->offer.endpoints));
    char *place = choice->seen[choice->seen[0][0] ? 1 : 0];
    if (!place[0] && strcmp(n->offer.endpoints, choice->seen[0]) != 0)
        slice_cstr(endpoints, place, ENDPOINT_BYTES);
}

const char *choice_offer(struct app_node *n, struct slice endpoint, bool is_private)
{
    static const char advice[] = "set applications[].endpoint or --endpoint";
    static char reason[256];
    struct endpoint_choice *choice = &n->app->choice;
    if (n->app->set->endpoint)
        return NULL;
    choice_note(n, OFFER_ONE, endpoint);
    const char *name = n->offer.endpoints;
    if (strcmp(name, choice->served) == 0)
        return NULL;
    const struct app_node *rival = find_rival(n);
    n->offer.is_refused = rival || (is_private && choice->seen[1][0]);
    if (rival) {
        (void)snprintf(reason, sizeof(reason), "it runs %.60s, but %.50s has %.60s: %s", name, rival->at.name,
                       rival->offer.endpoints, advice);
        return reason;
    }
    if (n->offer.is_refused) {
        (void)snprintf(reason, sizeof(reason), "it runs %.60s on loopback, but the gateway has also seen %.90s: %s",
                       name, choice->seen[strcmp(name, choice->seen[0]) == 0 ? 1 : 0], advice);
        return reason;
    }
    if (!choice->served[0] && awaits_others(n->app))
        return choice_pending;
    const struct app_node *booting = is_private ? find_booting(n->app) : NULL;
    if (booting) {
        (void)snprintf(reason, sizeof(reason), "it runs %.60s on loopback, and %.50s is still starting: wait, or %s",
                       name, booting->at.name, advice);
        return reason;
    }
    slice_cstr(slice_str(name), choice->served, sizeof(choice->served));
    return NULL;
}
