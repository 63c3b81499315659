/* config_acme.h: turns the section `acme` into the listeners and files that it stands for. */
#ifndef BEAMGATE_CONFIG_ACME_H
#define BEAMGATE_CONFIG_ACME_H

#include "config_schema.h"

/* The YAML that lies below a configuration with `acme`. */
#define CONFIG_ACME_LISTEN "listen: {port: 443, address: '::'}\n"

/* The checks of the table. */
const char *config_check_acme_host(const char *text);
const char *config_check_acme_url(const char *text);
/* Completes c, and reports what contradicts `acme` or keeps an authority from the challenges. */
void config_expand_acme(struct server_config *c, const struct config_source *source);
/* Reports a CA file or a folder that cannot be used. It blocks, and changes nothing. */
void config_check_acme_files(const struct server_config *c, struct config_report *report);

#endif
