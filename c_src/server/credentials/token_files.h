/* token_files.h: follows admin.token_file and push.token_file. */
#ifndef BEAMGATE_TOKEN_FILES_H
#define BEAMGATE_TOKEN_FILES_H

#include "../server_state.h"

/* The parts that check the tokens have read them already. BG_OK, or BG_ENOMEM with a text. */
int token_files_start(struct server *s, struct err *e) MUST_CHECK;
void token_files_end(struct server *s);
/* For reload.c, after access_reload_apply(). */
void token_files_reload(struct server *s, const struct server_config *before, const struct server_config *now);

#endif
