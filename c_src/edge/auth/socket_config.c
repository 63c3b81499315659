/* socket_config.c: see socket_config.h. */
#include "edge/auth/socket_config.h"

void channel_config_default(struct channel_config *c)
{
    *c = (struct channel_config){
        .topic = "*",
        .event = "phoenix_gen_api",
        .rules = {.override_user_id = true, .require_verified_user_id = true},
    };
}

bool socket_has_auth(const struct socket_config *c, enum auth_type type)
{
    for (uint32_t i = 0; i < c->auth_count; i++)
        if (c->auth[i].type == type)
            return true;
    return false;
}

const struct channel_config *socket_channel(const struct socket_config *c, const char *topic)
{
    const struct channel_config *channel = c->channels;
    while (topic && strcmp(channel->topic, topic) != 0)
        channel++;
    return channel;
}

bool socket_config_believes_users(const struct socket_config *c)
{
    return socket_has_auth(c, AUTH_PARAM) || c->user_id_param != NULL;
}

void socket_config_default(struct socket_config *c)
{
    *c = (struct socket_config){
        .path = "/socket",
        .timeout_ms = 60000,
        .poll_ms = 10000,
        .max_channels = 100,
        .max_frame_bytes = 10000000,
        .max_topic_bytes = 1024,
    };
}
