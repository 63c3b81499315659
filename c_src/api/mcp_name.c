/*
 * mcp_name.c: makes the names of tools. A name with a hash has a hyphen after its first underscore, or no underscore at
 * all, so it never equals a name without one. Clients keep these names, so the rules must not change.
 */
#include "mcp_name.h"

#include "base/hex.h"
#include "base/text.h"

enum { HASH_DIGITS = 12, STEM_MAX = MCP_NAME_MAX - 1 - HASH_DIGITS };

static bool is_alphanumeric(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

static bool has_only(struct slice text, const char *others)
{
    for (size_t i = 0; i < text.len; i++)
        if (!is_alphanumeric(text.ptr[i]) && (!text.ptr[i] || !strchr(others, text.ptr[i])))
            return false;
    return true;
}

bool mcp_name_is_valid(struct slice text)
{
    return text.len <= MCP_NAME_MAX && has_only(text, "_-");
}

/* Appends as much of the text as fits below max, with `other` for each byte that is no letter or digit. */
static void append(struct mcp_name *name, struct slice text, char other, size_t max)
{
    for (size_t i = 0; i < text.len && name->len < max; i++)
        name->text[name->len++] = (char)(is_alphanumeric(text.ptr[i]) ? text.ptr[i] : other);
}

/* FNV-1a, because hash_bytes() differs from process to process. No UTF-8 has the byte that ends the text. */
static uint64_t hash_on(uint64_t hash, struct slice text)
{
    for (size_t i = 0; i <= text.len; i++)
        hash = (hash ^ (i < text.len ? (uint8_t)text.ptr[i] : 0xff)) * 0x100000001b3U;
    return hash;
}

void mcp_name_portable(struct slice service, struct slice function, struct mcp_name *name)
{
    bool plain = service.len + 1 + function.len <= MCP_NAME_MAX && has_only(service, "_") && has_only(function, "_");
    size_t max = plain ? MCP_NAME_MAX : STEM_MAX;
    name->len = 0;
    append(name, service, '-', max);
    append(name, SLICE_LIT("_"), '_', max);
    append(name, function, '_', max);
    if (plain)
        return;
    uint64_t hash = hash_on(hash_on(0xcbf29ce484222325U, service), function);
    hash ^= hash >> (4 * HASH_DIGITS);
    name->text[name->len++] = '-';
    for (unsigned i = 0; i < HASH_DIGITS; i++, hash >>= 4)
        name->text[name->len++] = hex_char(hash);
}

bool mcp_name_split(struct slice text, struct mcp_name *service, struct slice *function)
{
    *function = text;
    struct slice first = slice_split(function, '_');
    service->len = 0;
    append(service, first, '_', MCP_NAME_MAX);
    return text.len <= MCP_NAME_MAX && function->ptr && has_only(first, "-") && has_only(*function, "_");
}

bool mcp_name_of_service(struct slice text, struct slice service)
{
    size_t n = service.len < STEM_MAX ? service.len : STEM_MAX;
    if (text.len <= n || (n < STEM_MAX && text.ptr[n] != '_'))
        return false;
    for (size_t i = 0; i < n; i++)
        if (text.ptr[i] != service.ptr[i] && (text.ptr[i] != '-' || is_alphanumeric(service.ptr[i])))
            return false;
    return true;
}
