/*
 * worker_config.c: gives a worker the configuration that is in force (W-055). The files that a start, an upgrade or a
 * reload has read stay with the parent, and a later worker reads them in place of the disk.
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/log.h"
#include "base/shared_memory.h"
#include "base/text.h"
#include "config/config_files.h"
#include "cpu_count.h"
#include "worker.h"

/* ---- files --------------------------------------------------------------------------------------------- */

bool worker_begin_reading(struct worker *w)
{
    int fd = w->next_files_fd;
    w->next_files_fd = -1;
    w->files.earlier = buf_slice(&w->parent_files);
    bool whole = fd < 0 || worker_read_text(fd, &w->files.files);
    if (fd >= 0)
        close(fd);
    w->files_given = w->files.files.len;
    file_use_set(&w->files);
    return whole;
}

static void hand_over(const struct worker *w, enum worker_message message, const struct buf *text)
{
    if (!buf_ok(text) || !worker_send_text(w->entry->channel_fd, message, buf_slice(text)))
        log_warning("workers", "cannot hand the configuration to the parent", "hint=\"%s\"",
                    "check the gateway's limits on open files and memory, and restart it");
}

/* The parent does not read all files that a worker needs, so the files of the first start may grow. */
void worker_end_reading(struct worker *w, enum worker_message message, bool in_force)
{
    bool is_start = message == WORKER_START_CONFIG;
    if (in_force && (is_start ? w->files.files.len > w->files_given : w->files_given == 0))
        hand_over(w, message, &w->files.files);
    if (is_start && w->entry->start_config_fd < 0 && w->needs_restart.len)
        hand_over(w, WORKER_NEEDS_RESTART, &w->needs_restart);
    file_use_set(NULL);
    file_wipe(&w->files.files);
}

void worker_detach(struct worker *w)
{
    file_wipe(&w->files.files);
    file_wipe(&w->parent_files);
    buf_fini(&w->needs_restart);
}

/* ---- options ------------------------------------------------------------------------------------------- */

int worker_adapt_config(const struct worker *w, struct server_config *c, struct config_report *report)
{
    const char *at = c->node.name ? strchr(c->node.name, '@') : NULL;
    char name[2 * WORKER_TEXT_BYTES];
    if (w->slot == 0 || !at)
        return BG_OK;
    snprintf(name, sizeof(name), "%.*s-w%u%s", (int)(at - c->node.name), c->node.name, w->slot + 1, at);
    if (c->node.listen_port && c->node.listen_port + w->slot > UINT16_MAX) {
        config_note(report, true, "workers", "node.listen_port needs a port behind it for each further worker");
        return BG_EINVAL;
    }
    if (c->node.listen_port)
        c->node.listen_port = (uint16_t)(c->node.listen_port + w->slot);
    return config_override(c, &(struct config_overrides){.name = name}, report);
}

uint32_t worker_count(const struct server_config *c)
{
    _Static_assert(CONFIG_WORKERS_MAX + 1 == WORKER_SLOTS, "a slot for each worker and for the spare");
    if (!c->workers)
        return 0;
    uint32_t n = strcmp(c->workers, "auto") == 0 ? cpu_count() : (uint32_t)strtoul(c->workers, NULL, 10);
    return n < CONFIG_WORKERS_MAX ? n : CONFIG_WORKERS_MAX;
}

void worker_add_parent_options(struct file_set *files, const struct server_config *c)
{
    char number[16];
    snprintf(number, sizeof(number), "%u", c->control.max_clients);
    file_set_add(files, WORKER_OPTION "workers", slice_str(c->workers));
    file_set_add(files, WORKER_OPTION "control.socket", slice_optional(c->control.socket));
    file_set_add(files, WORKER_OPTION "control.group", slice_optional(c->control.group));
    file_set_add(files, WORKER_OPTION "control.max_clients", slice_str(number));
}

static struct slice parent_option(const struct worker *w, const char *option)
{
    char name[64];
    snprintf(name, sizeof(name), WORKER_OPTION "%s", option);
    return file_set_find(buf_slice(&w->parent_files), name);
}

/* Only the spare of an upgrade logs it. */
static void tell_kept(struct worker *w, const char *option)
{
    buf_printf(&w->needs_restart, "%s%s", w->needs_restart.len ? ", " : "", option);
    if (w->entry->start_config_fd < 0)
        log_warning("config", "option changed in the file only", "option=%s hint=\"takes effect at a restart\"",
                    option);
}

/* in_force is SLICE_NONE if it is not known, and empty if the option was not set. */
static void keep_text(struct worker *w, const char *option, char **value, struct slice in_force)
{
    char text[WORKER_TEXT_BYTES];
    if (!in_force.ptr || slice_is(in_force, *value ? *value : ""))
        return;
    slice_cstr(in_force, text, sizeof(text));
    config_replace_text(value, text[0] ? text : NULL);
    tell_kept(w, option);
}

/* in_force is 0 if it is not known. */
static void keep_number(struct worker *w, const char *option, uint32_t *value, size_t in_force)
{
    if (in_force == 0 || in_force == *value)
        return;
    *value = (uint32_t)in_force;
    tell_kept(w, option);
}

void worker_keep_options(struct worker *w, struct server_config *c)
{
    char count[16];
    unsigned max_clients = 0;
    struct slice workers = parent_option(w, "workers");
    snprintf(count, sizeof(count), "%u", w->board->count);
    if (!workers.ptr && worker_count(c) != w->board->count)
        workers = slice_str(count);
    keep_text(w, "workers", &c->workers, workers);
    keep_text(w, "control.socket", &c->control.socket, parent_option(w, "control.socket"));
    keep_text(w, "control.group", &c->control.group, parent_option(w, "control.group"));
    if (slice_decimal(parent_option(w, "control.max_clients"), UINT16_MAX, &max_clients))
        keep_number(w, "control.max_clients", &c->control.max_clients, max_clients);
    keep_number(w, "rate_limiter.max_bytes", &c->rate_limiter.max_bytes,
                shared_memory_size(w->counters_fd, SHARED_RATE_LIMITS));
    if (c->http_api.path)
        keep_number(w, "http_api.idempotency_max_bytes", &c->http_api.idempotency_max_bytes,
                    shared_memory_size(w->counters_fd, SHARED_IDEMPOTENCY));
}
