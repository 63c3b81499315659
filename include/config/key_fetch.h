/* key_fetch.h: fetches the keys of a jwt method from its jwks_url or by its issuer's metadata, at intervals and when a
 * token names an unknown one. */
#ifndef BEAMGATE_KEY_FETCH_H
#define BEAMGATE_KEY_FETCH_H

#include <uv.h>

#include "base/metrics.h"
#include "config/auth_setup.h"

/* Sets to->key_source and starts the first fetch. from and to must live until key_fetch_stop(). Returns BG_OK or
 * BG_ENOMEM. */
int key_fetch_start(uv_loop_t *loop, struct timers *timers, struct metrics *m, const struct auth_settings *from,
                    struct auth_method *to, struct err *e) MUST_CHECK;
/* Returns the answer from which the keys in use come, which is empty if there is none. It is valid until the loop
 * turns. *fetched_us says when this process last fetched it, and is 0 for a restored one. The method must have a
 * key_source. */
struct slice key_fetch_text(const struct auth_method *method, uint64_t *fetched_us);
/* Returns why the last fetch has brought no keys, or NULL if it has, or none has ended. The method must have a
 * key_source. */
const char *key_fetch_problem(const struct auth_method *method);
/* Uses another worker's key_fetch_text(), with its time, until a fetch succeeds. A method that has keys keeps them. */
void key_fetch_restore(struct auth_method *method, struct slice text, uint64_t fetched_us);
/* Hands the fetching and the keys over to `to`, a copy of `from`. It does nothing for a method that fetches none. */
void key_fetch_move(struct auth_method *from, struct auth_method *to);
/* Drops a fetch that is under way, and leaves the keys to the method. It is harmless if nothing was started. */
void key_fetch_stop(struct auth_method *method);

#endif
