/* key_fetch.h: fetches the keys of a jwt method from its jwks_url, at intervals and when a token names an unknown one.
 */
#ifndef BEAMGATE_KEY_FETCH_H
#define BEAMGATE_KEY_FETCH_H

#include <uv.h>

#include "base/metrics.h"
#include "config/auth_setup.h"

/* Sets to->key_source and starts the first fetch. from and to must live until key_fetch_stop(). Returns BG_OK or
 * BG_ENOMEM. */
int key_fetch_start(uv_loop_t *loop, struct timers *timers, struct metrics *m, const struct auth_settings *from,
                    struct auth_method *to, struct err *e) MUST_CHECK;
/* Drops a fetch that is under way, and leaves the keys to the method. It is harmless if nothing was started. */
void key_fetch_stop(struct auth_method *method);

#endif
