/*
 * offer_conflicts.h: tells the operator about contradictions within one list of FunConfigs, and how they were resolved
 * (S-057).
 */
#ifndef BEAMGATE_OFFER_CONFLICTS_H
#define BEAMGATE_OFFER_CONFLICTS_H

#include "functions/offers/offer_store.h"

/* Call this for each FunConfig that is read. If it names another service than the one that it is offered for, the
 * reader remembers that name for the log. Only the first such name is kept. */
void offer_conflicts_note(struct offer_reader *o, struct slice config);
/* Finds the FunConfigs that a later one in the same list replaces, and records them as refused. The reader's list must
 * be sorted. If the list has not been seen before (is_new), it also logs them, and the name that offer_conflicts_note()
 * has kept. */
void offer_conflicts_report(const struct offer_reader *o, bool is_new);

#endif
