/*
 * acme_store.h: the folder of the ACME client. All functions block.
 *
 *   lock                              held by the one process that writes
 *   state.json                        the whole state; the other files follow from it
 *   certificate.pem                   the chain and its key, for the ports of all workers
 *   .well-known/acme-challenge/TOKEN  the current challenge, which any worker serves
 */
#ifndef BEAMGATE_ACME_STORE_H
#define BEAMGATE_ACME_STORE_H

#include "acme/acme_state.h"

#define ACME_CERTIFICATE_FILE "certificate.pem"
enum { ACME_FOLDER_MAX = 900 }; /* bytes of its path */

struct acme_store {
    const char *folder;
    int lock_fd;
};

/* Tells whether the folder is writable or could be made, and changes nothing. Returns BG_OK, or BG_ESYS with a text. */
int acme_store_check(const char *folder, struct err *e) MUST_CHECK;
/* Makes the folder, whose name is borrowed. Returns BG_OK, or BG_ESYS with a text. Close the store in either case. */
int acme_store_open(struct acme_store *store, const char *folder, struct err *e) MUST_CHECK;
/* Takes the lock, reads the state, and repairs the files that follow from it. Returns BG_OK, BG_EEXIST if another
 * process has the lock, or another code; each failure has a text. */
int acme_store_acquire(const struct acme_store *store, struct acme_state *s, struct err *e) MUST_CHECK;
/* Stores the state, after acme_store_acquire() has succeeded. Returns BG_OK, or a code with a text. */
int acme_store_save(const struct acme_store *store, const struct acme_state *s, struct err *e) MUST_CHECK;
/* Gives up the lock. */
void acme_store_close(struct acme_store *store);

#endif
