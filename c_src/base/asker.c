/*
 * asker.c: see asker.h. It does not know who an asker is, nor what he asks for.
 */
#include "base/asker.h"

#include <stdlib.h>

void asker_init(struct asker *a, uint64_t id, bool is_user)
{
    *a = (struct asker){.id = id, .is_user = is_user};
}

/* One who holds something of a lasting thing: there are no others. */
struct holder {
    uint64_t id;
    size_t held;
};

static struct slice key_of(const uint64_t *id)
{
    return slice_make(id, sizeof(*id));
}

void lasting_init(struct lasting *l, size_t total)
{
    *l = (struct lasting){.total = total};
    map_init(&l->holders);
}

void lasting_fini(struct lasting *l)
{
    struct holder *h;
    for (size_t pos = 0; (h = map_next(&l->holders, &pos, NULL)) != NULL;)
        free(h);
    map_fini(&l->holders);
}

static struct holder *holder_new(struct lasting *l, uint64_t id)
{
    struct holder *h = calloc(1, sizeof(*h));
    if (!h)
        return NULL;
    h->id = id;
    if (map_put(&l->holders, key_of(&h->id), h) == BG_OK)
        return h;
    free(h);
    return NULL;
}

size_t lasting_held(const struct lasting *l, uint64_t id)
{
    const struct holder *h = map_get(&l->holders, key_of(&id));
    return h ? h->held : 0;
}

bool lasting_take(struct lasting *l, uint64_t id, size_t n)
{
    struct holder *h = map_get(&l->holders, key_of(&id));
    size_t held = h ? h->held : 0;
    if (l->used + held + n > l->total)
        return false;
    if (!h)
        h = holder_new(l, id);
    if (!h)
        return false;
    h->held += n;
    l->used += n;
    return true;
}

void lasting_give(struct lasting *l, uint64_t id, size_t n)
{
    struct holder *h = map_get(&l->holders, key_of(&id));
    assert_always(h && h->held >= n);
    l->used -= n;
    h->held -= n;
    if (h->held > 0)
        return;
    map_del(&l->holders, key_of(&h->id));
    free(h);
}
