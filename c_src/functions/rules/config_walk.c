/* config_walk.c: visits the functions in order, a few in each turn. This is a heapsort that can pause. */
#include "functions/rules/config_walk.h"

#include <stdlib.h>

enum { STEP_US = 1000 };

static void sift_down(struct config_walk *w, size_t at)
{
    struct fun_config *fc = w->heap[at];
    for (size_t child = 2 * at + 1; child < w->count; at = child, child = 2 * at + 1) {
        if (child + 1 < w->count && config_db_compare(w->heap[child + 1], w->heap[child]) < 0)
            child++;
        if (config_db_compare(fc, w->heap[child]) <= 0)
            break;
        w->heap[at] = w->heap[child];
    }
    w->heap[at] = fc;
}

int config_walk_begin(struct config_walk *w, const struct config_db *db)
{
    struct fun_config *fc;
    *w = (struct config_walk){.heap = (struct fun_config **)calloc(config_db_count(db) + 1, sizeof(*w->heap))};
    if (!w->heap)
        return BG_ENOMEM;
    for (size_t pos = 0; (fc = config_db_next(db, &pos));)
        if (!fc->disabled)
            w->heap[w->count++] = fun_config_ref(fc);
    w->unordered = w->count / 2;
    return BG_OK;
}

/* Takes all versions of the first function off the heap. */
static void visit_versions(struct config_walk *w, config_visit_fn *visit, void *ctx)
{
    struct fun_config *versions[CONFIG_DB_VERSIONS];
    const struct fun_config *latest = w->heap[0];
    size_t count = 0;
    do {
        versions[count] = w->heap[0];
        latest = config_db_is_later_version(versions[count]->version, latest->version) ? versions[count] : latest;
        count++;
        w->heap[0] = w->heap[--w->count];
        sift_down(w, 0);
    } while (w->count > 0 && count < CONFIG_DB_VERSIONS && slice_eq(w->heap[0]->service, latest->service) &&
             slice_eq(w->heap[0]->request_type, latest->request_type));
    for (size_t i = 0; i < count; i++)
        visit(ctx, versions[i], versions[i] == latest);
    for (size_t i = 0; i < count; i++)
        fun_config_unref(versions[i]);
}

bool config_walk_step(struct config_walk *w, config_visit_fn *visit, void *ctx)
{
    for (uint64_t end_us = clock_now_us() + STEP_US; w->count > 0 && clock_now_us() < end_us;) {
        if (w->unordered > 0)
            sift_down(w, --w->unordered);
        else
            visit_versions(w, visit, ctx);
    }
    return w->count > 0;
}

void config_walk_end(struct config_walk *w)
{
    while (w->count > 0)
        fun_config_unref(w->heap[--w->count]);
    free((void *)w->heap);
    *w = (struct config_walk){0};
}
