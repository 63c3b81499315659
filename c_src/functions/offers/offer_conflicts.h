/* offer_conflicts.h: tells how the contradictions within a list of FunConfigs were settled (S-057). */
#ifndef BEAMGATE_OFFER_CONFLICTS_H
#define BEAMGATE_OFFER_CONFLICTS_H

#include "functions/offers/offer_store.h"

/* Keeps in the reader the first FunConfig that names another service than the one that it is offered for. */
void offer_conflicts_note(struct offer_reader *o, struct slice config);
/* Records each FunConfig of the reader's sorted list that a later one replaces as refused. For a list that is new, it
 * also logs these, and what offer_conflicts_note() has kept. */
void offer_conflicts_report(const struct offer_reader *o, bool is_new);

#endif
