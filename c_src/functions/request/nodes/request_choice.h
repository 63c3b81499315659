/* request_choice.h: the order in which a request tries its nodes, and the FunConfig by which it calls them. */
#ifndef BEAMGATE_REQUEST_CHOICE_H
#define BEAMGATE_REQUEST_CHOICE_H

#include "../record/request_record.h"
#include "functions/offers/offer_store.h"

/* E-160..E-169, S-206: the stage that chooses the nodes. It may put the FunConfig of the first in place of r->fc. */
enum step stage_nodes(struct request *r, struct asked *a, struct failure *f);
/* The same if the before hook has named other nodes. If the first has another FunConfig, the hook of that runs next. */
enum step stage_hooks_nodes(struct request *r, struct asked *a, struct failure *f);

/* Returns whether some candidate may have another FunConfig than the request by now. */
static inline bool choice_is_in_doubt(const struct request *r)
{
    const struct offer_store *offers = r->gw->o.offers;
    bool may_differ = offers && (r->route.is_mixed || r->route.epoch != offers->epoch) && offers_are_per_node(offers);
    return may_differ && (r->fc->digest || r->fc->hooked_digest);
}

/* In such a doubt, returns whether the node may be called. Sets *coming if its offer is worth waiting for. */
bool choice_allows(const struct request *r, struct slice node, bool *coming);
/* In such a doubt, returns whether none of the request's nodes is left and another offers the function. tried is the
 * number of its nodes that have failed it. */
bool choice_is_outdated(const struct request *r, uint32_t tried);
/* Returns why no node has taken the request, if one that is connected has no FunConfig for it, or else NULL. */
const struct failure *choice_why_no_node(const struct request *r);
/* Returns whether no running node has offered the request's service. The words tell an operator so. */
bool choice_is_deserted(const struct request *r);
#define CHOICE_DESERTED_WORDS "no running node has offered the service: start one, and let it push or be pulled"

#endif
