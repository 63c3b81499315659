/*
 * socket_id.c: what the sockets of a user or a session are known by (P-010), so that a broadcast of "disconnect" finds
 * them all. A guest's socket has no id, as one whose id/1 returns nil.
 */
#include "phoenix_internal.h"

#include <stdlib.h>

#include "auth/id_template.h"

struct socket_id {
    struct list members;
    uint32_t len;
    char text[];
};

static void put_configured_id(struct buf *out, const struct phoenix_socket *s)
{
    id_template_fill(out, s->config->id, client_user(s), s->has_claims ? SLICE_NONE : client_assigns(s));
}

static struct socket_id *id_new(struct phoenix *px, struct slice text)
{
    struct socket_id *id = calloc(1, sizeof(*id) + text.len);
    if (!id)
        return NULL;
    list_init(&id->members);
    id->len = (uint32_t)text.len;
    memcpy(id->text, text.ptr, text.len);
    if (map_put(&px->ids, slice_make(id->text, id->len), id) == BG_OK)
        return id;
    free(id);
    return NULL;
}

int socket_id_set(struct phoenix_socket *s, struct slice text)
{
    socket_id_leave(s->px, s->extra);
    struct socket_id *id = map_get(&s->px->ids, text);
    if (!id)
        id = id_new(s->px, text);
    if (!id)
        return BG_ENOMEM;
    list_append(&id->members, &s->extra->by_id);
    s->extra->id = id;
    return BG_OK;
}

int socket_id_enter(struct phoenix_socket *s)
{
    struct buf text = {0};
    put_configured_id(&text, s);
    int rc = buf_ok(&text) ? BG_OK : BG_ENOMEM;
    if (rc == BG_OK && text.len)
        rc = socket_id_set(s, buf_slice(&text));
    buf_fini(&text);
    return rc;
}

/* The last one takes the id with it. */
void socket_id_leave(struct phoenix *px, struct extra *x)
{
    struct socket_id *id = x->id;
    x->id = NULL;
    list_remove(&x->by_id);
    if (!id || !list_empty(&id->members))
        return;
    map_del(&px->ids, slice_make(id->text, id->len));
    free(id);
}

struct slice socket_id_text(const struct extra *x)
{
    return x->id ? slice_make(x->id->text, x->id->len) : SLICE_NONE;
}

struct phoenix_socket *socket_id_first(const struct phoenix *px, struct slice id)
{
    const struct socket_id *found = map_get(&px->ids, id);
    return found ? container_of(found->members.next, struct extra, by_id)->socket : NULL;
}

struct phoenix_socket *socket_id_next(const struct phoenix_socket *s)
{
    const struct extra *x = s->extra;
    return x->by_id.next == &x->id->members ? NULL : container_of(x->by_id.next, struct extra, by_id)->socket;
}

bool socket_id_is_configured(const struct phoenix_socket *s)
{
    struct buf text = {0};
    put_configured_id(&text, s);
    bool same = !buf_ok(&text) || slice_eq(buf_slice(&text), socket_id_text(s->extra)); /* in doubt it is closed */
    buf_fini(&text);
    return same;
}
