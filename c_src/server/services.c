/*
 * services.c: the services that the configuration names, at the start and when a reload brings other ones: the puller
 * is told, and the cluster stays connected to their nodes.
 *
 * A service that the new file no longer names goes with its functions; one whose row has changed is pulled anew, and
 * its functions stay until then. What an operator has done by rpc meanwhile stands unless its row has changed.
 */
#include "reload.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/text.h"

static int add_service(struct server *s, const struct service_settings *from, enum pull_start when, struct err *e)
{
    struct slice *nodes = calloc(from->nodes_count + 1, sizeof(*nodes));
    if (!nodes)
        return err_set(e, BG_ENOMEM, 0, "no memory for the services");
    for (uint32_t i = 0; i < from->nodes_count; i++)
        nodes[i] = slice_str(from->nodes[i]);
    struct buf function;
    buf_init(&function, 0);
    if (from->nodes_module) {
        term_put_tuple(&function, 3);
        term_put_atom(&function, from->nodes_module);
        term_put_atom(&function, from->nodes_function);
        if (from->nodes_args.len > 0)
            term_put_raw(&function, buf_slice(&from->nodes_args));
        else
            term_put_nil(&function);
    }
    struct service_config to = {
        .service = slice_str(from->service),
        .nodes = nodes,
        .nodes_count = from->nodes_count,
        .nodes_function = buf_slice(&function),
        .module = slice_str(from->module),
        .function = slice_str(from->function),
        .args = buf_slice(&from->args),
        .version_module = slice_optional(from->version_module),
        .version_function = slice_optional(from->version_function),
        .version_args = buf_slice(&from->version_args),
        .start = when,
        .required = is_on(from->required),
    };
    int rc = buf_ok(&function) ? config_puller_add(s->puller, &to, e) : err_set(e, BG_ENOMEM, 0, "no memory for the services");
    buf_fini(&function);
    free(nodes); /* the puller has its own copy */
    return rc;
}

int server_add_services(struct server *s, struct err *e)
{
    int rc = BG_OK;
    for (uint32_t i = 0; i < s->config->services_count && rc == BG_OK; i++)
        rc = add_service(s, &s->config->services[i], PULL_CONFIGURED, e);
    return rc;
}

/* Those that it is pulled from, then those of pushes: what is pushed beside a pull may have nodes of its own. */
bool server_service_node(void *server, struct slice service, uint32_t i, struct slice *node)
{
    const struct server *s = server;
    struct config_puller_status status;
    for (size_t pos = 0; config_puller_next(s->puller, &pos, &status);) {
        if (!slice_eq(status.config->service, service))
            continue;
        if (i < status.nodes->count) {
            *node = status.nodes->nodes[i];
            return true;
        }
        i -= status.nodes->count;
        break;
    }
    const struct node_set *pushers = config_receiver_nodes(s->receiver, service);
    if (!pushers || i >= pushers->count)
        return false;
    *node = pushers->nodes[i];
    return true;
}

/* ---- reload -------------------------------------------------------------------------------------------- */

static const struct service_settings *find_service(const struct server_config *c, const char *name)
{
    for (uint32_t i = 0; i < c->services_count; i++)
        if (strcmp(c->services[i].service, name) == 0)
            return &c->services[i];
    return NULL;
}

static void remove_service(struct server *s, const struct service_settings *from)
{
    struct slice name = slice_str(from->service);
    if (config_puller_delete(s->puller, name) != BG_OK)
        return;
    struct offer_service *offers = offer_service_open(&s->offers, name);
    size_t removed = offers ? offer_service_drop(offers, CONFIG_PULL) : 0;
    offer_service_close(offers);
    log_info("config", "service removed", "service=%s functions=%zu", log_text(name), removed);
}

static void take_service(struct server *s, const struct service_settings *from)
{
    struct err e = {0};
    /* The gateway is ready and stays so while the newcomer is pulled. */
    if (add_service(s, from, PULL_ADDED, &e) != BG_OK)
        log_error("config", "service refused", "service=%s reason=%s", log_text(slice_str(from->service)),
                  log_text(slice_str(e.text)));
}

/* Services are removed last, so that a node which passes from one to another stays connected. */
void services_reload(struct server *s, const struct server_config *before, const struct server_config *now)
{
    for (uint32_t i = 0; i < now->services_count; i++) {
        const struct service_settings *old = find_service(before, now->services[i].service);
        if (!old || !config_same_service(old, &now->services[i]))
            take_service(s, &now->services[i]);
    }
    for (uint32_t i = 0; i < before->services_count; i++)
        if (!find_service(now, before->services[i].service))
            remove_service(s, &before->services[i]);
}
