/*
 * channel_list.c: the channels of one socket, by their topics.
 *
 * Nearly every socket has a few, which are searched in their list. A socket with many also has an index. That leads
 * from a topic to the link that points at its channel, so a channel can also leave the list without a search.
 */
#include "phoenix_internal.h"

#include <stdlib.h>

#include "base/map.h"

enum { INDEX_FROM = 48, INDEX_UNTIL = 32 }; /* channels */

static struct map *index_of(const struct phoenix_socket *s)
{
    return s->extra ? s->extra->topic_index : NULL;
}

void channel_list_drop_index(struct phoenix_socket *s)
{
    if (!index_of(s))
        return;
    map_fini(s->extra->topic_index);
    free(s->extra->topic_index);
    s->extra->topic_index = NULL;
}

/* Notes where the channel behind this link is now. Without memory for that, the socket goes on without its index. */
static void index_link(struct phoenix_socket *s, struct channel **link)
{
    if (*link && index_of(s) && map_put(index_of(s), joined_topic(*link), link) != BG_OK)
        channel_list_drop_index(s);
}

static void build_index(struct phoenix_socket *s)
{
    struct map *index = client_extra_make(s) ? malloc(sizeof(*index)) : NULL;
    if (!index)
        return;
    map_init(index);
    s->extra->topic_index = index;
    for (struct channel **link = &s->channels; *link; link = &(*link)->next)
        index_link(s, link);
}

struct channel *channel_find(const struct phoenix_socket *s, struct slice topic)
{
    if (index_of(s)) {
        struct channel **link = map_get(index_of(s), topic);
        return link ? *link : NULL;
    }
    struct channel *ch = s->channels;
    while (ch && !slice_eq(joined_topic(ch), topic))
        ch = ch->next;
    return ch;
}

void channel_list_add(struct channel *ch)
{
    struct phoenix_socket *s = ch->socket;
    ch->next = s->channels;
    s->channels = ch;
    s->channels_count++;
    index_link(s, &s->channels);
    index_link(s, &ch->next);
    if (!index_of(s) && s->channels_count >= INDEX_FROM)
        build_index(s);
}

/* While a join replaces a channel, both have the topic, and the index may lead to either. The new one is the first of
 * the list, so the first is indexed again. */
void channel_list_remove(struct channel *ch)
{
    struct phoenix_socket *s = ch->socket;
    struct channel **link = index_of(s) ? map_del(index_of(s), joined_topic(ch)) : NULL;
    if (!link || *link != ch)
        link = &s->channels;
    while (*link != ch)
        link = &(*link)->next;
    *link = ch->next;
    s->channels_count--;
    index_link(s, link);
    index_link(s, &s->channels);
    if (s->channels_count < INDEX_UNTIL)
        channel_list_drop_index(s);
}
