/*
 * acme_store.h: the folder of the ACME client. All functions block.
 *
 *   lock                              held by the one process that writes
 *   state.json                        the state without its names; the files below names.json follow from it
 *   names.json                        the failures of each name
 *   certificate.pem                   the chain and its key, for the ports of all workers
 *   issued/END-DIGEST.pem             a copy of each certificate, for a name that its successor lacks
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
/* Calls fn with the path of each file that may hold a certificate with its key. The folders of all authorities lie
 * side by side; `folder` comes first, and in each the newest certificate. It needs no lock. */
void acme_store_each_certificate(const char *folder, void (*fn)(void *ctx, const char *path), void *ctx);
/* Gives up the lock. */
void acme_store_close(struct acme_store *store);

#endif
