/* offer_report.h: what an operator is told about a service's releases and nodes (S-208). */
#ifndef BEAMGATE_OFFER_REPORT_H
#define BEAMGATE_OFFER_REPORT_H

#include "functions/offers/offer_store.h"

enum { OFFER_RELEASES_SHOWN = 8, OFFER_TROUBLES_SHOWN = 8 };

/* Describes each release with its nodes and the functions that differ, in slices of text. Returns how many, which is 0
 * unless several run. s may be NULL. */
uint32_t offer_put_releases(const struct offer_service *s, struct buf *text, struct slice out[OFFER_RELEASES_SHOWN]);
/* Returns a FunConfig that serves and may call *node by another MFA, arguments or permission than its own, or NULL. */
const struct fun_config *offer_find_foreign(const struct offer_service *s, struct slice *node);
/* Appends the permission of a stored FunConfig, or each one with its nodes if they differ. store may be NULL. */
void offer_put_permissions(const struct offer_store *store, const struct fun_config *fc, struct buf *text);

/* Appends sentences that say what is wrong with the node, and the remedy. Returns false if nothing is. */
bool offer_put_trouble(const struct offer_service *s, const struct offer_node *n, struct buf *text);
/* Does so for the service's first nodes with a trouble, or else for its desertion, in slices of text. Returns how many.
 * s may be NULL. */
uint32_t offer_put_troubles(const struct offer_service *s, struct buf *text, struct slice out[OFFER_TROUBLES_SHOWN]);

/* Returns whether the service has functions, but no running node has offered it and none may borrow. s may be NULL. */
bool offer_service_is_deserted(const struct offer_service *s);
/* Appends sentences that say so, and the remedy. */
void offer_put_desertion(const struct offer_service *s, struct buf *text);

/* Appends a struct slice for each node that can take the service's calls without any trouble. Returns how many. The
 * names last until the next review. s may be NULL. */
uint32_t offer_put_ready_nodes(const struct offer_service *s, struct buf *slices);
/* Does so for the nodes that would lose their calls, or get other FunConfigs, without borrowing. */
uint32_t offer_put_borrowers(const struct offer_service *s, struct buf *slices);

/* Returns the sender of the last push that was meant for the node, if the node is called by something older; or NULL.
 */
const struct offer_node *offer_missed_sender(const struct offer_service *s, const struct offer_node *n);

#endif
