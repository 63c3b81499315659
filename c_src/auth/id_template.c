/* id_template.c: see id_template.h. */
#include "auth/id_template.h"

#include "auth/session_token.h"
#include "codec/channel/topic.h"
#include "codec/text/base64.h"

static bool names_user(const char *template)
{
    return strstr(template, TOPIC_USER_ID) != NULL;
}

static const char *placeholder_of(const char *template)
{
    return names_user(template) ? TOPIC_USER_ID : "{session}";
}

/* phx.gen.auth writes the token into its topics by Base.url_encode64/1. */
static void put_token(struct buf *out, struct slice token)
{
    const size_t start = out->len;
    base64_encode(token, out);
    for (size_t i = start; i < out->len; i++) {
        if (out->data[i] == '+')
            out->data[i] = '-';
        else if (out->data[i] == '/')
            out->data[i] = '_';
    }
}

bool id_template_is_valid(const char *template)
{
    const char *placeholder = placeholder_of(template);
    const char *first = strstr(template, placeholder);
    return first && !strstr(first + 1, placeholder);
}

void id_template_fill(struct buf *out, const char *template, struct slice user, struct slice assigns)
{
    if (!template)
        return;
    const struct slice value = names_user(template) ? user : session_token_of(assigns);
    if (!value.len)
        return;
    const char *placeholder = placeholder_of(template);
    const char *at = strstr(template, placeholder);
    buf_add(out, template, (size_t)(at - template));
    if (names_user(template))
        buf_add_slice(out, value);
    else
        put_token(out, value);
    buf_puts(out, at + strlen(placeholder));
}
