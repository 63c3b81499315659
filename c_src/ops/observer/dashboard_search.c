/* dashboard_search.c: what the dashboard's search box finds. It sends the text in lower case, whatever was typed. */
#define _GNU_SOURCE /* memmem */
#include "dashboard_internal.h"

#include <stdio.h>
#include <wctype.h>

#include "base/text.h"
#include "codec/json/json.h"

/* Reads the character that the text begins with, if it has several bytes. Returns their number, or else 0. */
static size_t read_wide_character(struct slice text, wint_t *character)
{
    const uint8_t first = (uint8_t)text.ptr[0];
    if (first < 0x80)
        return 0;
    const size_t size = 2U + (first >= 0xe0) + (first >= 0xf0);
    if (size > text.len || utf8_valid_prefix(text.ptr, size) != size)
        return 0;
    *character = first & (0x7fU >> size);
    for (size_t i = 1; i < size; i++)
        *character = *character << 6 | ((uint8_t)text.ptr[i] & 0x3fU);
    return size;
}

/* In Elixir, as in Unicode, one capital becomes two characters. The C library drops the second. */
static void add_lower_character(const struct dashboard *d, struct buf *out, wint_t character)
{
    enum { CAPITAL_I_WITH_DOT = 0x130, COMBINING_DOT = 0x307 };
    (void)utf8_put(out, towlower_l(character, d->unicode));
    if (character == CAPITAL_I_WITH_DOT)
        (void)utf8_put(out, COMBINING_DOT);
}

void dashboard_add_lower(const struct dashboard *d, struct buf *out, struct slice text)
{
    while (text.len > 0) {
        const char byte = text.ptr[0];
        wint_t character = 0;
        const size_t size = d->unicode ? read_wide_character(text, &character) : 0;
        if (size > 0)
            add_lower_character(d, out, character);
        else
            buf_putc(out, byte >= 'A' && byte <= 'Z' ? byte - 'A' + 'a' : byte);
        text = slice_drop(text, size > 0 ? size : 1);
    }
}

static bool contains(struct slice text, struct slice part)
{
    return part.len == 0 || (text.len >= part.len && memmem(text.ptr, text.len, part.ptr, part.len));
}

/* Valid until the next call. */
static struct slice lower(struct dashboard_list *l, struct slice text)
{
    if (text.len > DASHBOARD_SEARCH_MAX)
        text.len = DASHBOARD_SEARCH_MAX;
    l->lower.len = 0; /* A failure stays, for the list's end. */
    dashboard_add_lower(l->dashboard, &l->lower, text);
    return buf_slice(&l->lower);
}

bool dashboard_finds(struct dashboard_list *l, struct slice text)
{
    return l->query.search.len == 0 || contains(lower(l, text), l->query.search);
}

/* A pid's first number is the one that the dashboard's node has given to ours, so only the other two are compared. A
 * number alone is more likely a user's id. */
bool dashboard_finds_pid(struct dashboard_list *l, handle_t p)
{
    struct slice search = l->query.search;
    char pid[32];
    if (search.len == 0 || !memchr(search.ptr, '.', search.len))
        return false;
    (void)slice_take(&search, SLICE_LIT("#pid"));
    if (slice_take(&search, SLICE_LIT("<"))) {
        const size_t node_digits = slice_split(&(struct slice){search.ptr, search.len}, '.').len;
        search = slice_drop(search, node_digits);
    }
    (void)snprintf(pid, sizeof(pid), ".%u.%u>", handle_index(p), handle_generation(p));
    return contains(slice_str(pid), search);
}

/* The id of a search `user ID`; empty for any other. */
static struct slice named_user(const struct dashboard_list *l)
{
    struct slice search = l->query.search;
    return slice_take(&search, SLICE_LIT("user ")) ? slice_trim(search) : SLICE_NONE;
}

bool dashboard_names_user(const struct dashboard_list *l)
{
    return named_user(l).len > 0;
}

/* An application names its user only by the socket's id, such as user_socket:42. phx.gen.auth puts the session's token
 * there, so a part of it is not found: it could then be guessed letter by letter. */
static bool is_socket_id(struct dashboard_list *l, struct slice socket_id, struct slice wanted)
{
    if (socket_id.len == 0)
        return false;
    struct slice id = lower(l, socket_id);
    if (slice_eq(id, wanted))
        return true;
    (void)slice_split(&id, ':');
    return id.len > 0 && slice_eq(id, wanted);
}

static bool finds_client(struct dashboard_list *l, const struct edge_client *c)
{
    const struct slice named = named_user(l);
    if (named.len > 0)
        return slice_eq(slice_trim(lower(l, c->user_id)), named) || is_socket_id(l, c->socket_id, named);
    return dashboard_finds(l, c->user_id) || is_socket_id(l, c->socket_id, l->query.search);
}

/* The text of a row names the user only as far as there is room, and that of a stream or a LiveView not at all. */
bool dashboard_finds_user(struct dashboard_list *l, handle_t p)
{
    const struct facts *f = l->dashboard->observer->facts;
    struct edge_client client;
    for (unsigned depth = 0; f->edge && p != HANDLE_NONE && depth < TREE_DEPTH; depth++) {
        if (edge_client_of(f->edge, p, &client))
            return finds_client(l, &client);
        p = process_row(f->processes, p).parent;
    }
    return false;
}
