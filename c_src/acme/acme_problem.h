/* acme_problem.h: reads an authority's problem documents (RFC 8555, section 6.7). Each may be any JSON, or NULL. */
#ifndef BEAMGATE_ACME_PROBLEM_H
#define BEAMGATE_ACME_PROBLEM_H

#include <jansson.h>
#include <stdbool.h>

/* Returns a member's text, or "" for anything but a string. */
const char *acme_text_of(const json_t *object, const char *key);
/* Replaces each byte that is not printable ASCII. */
void acme_make_printable(char *text);

/* Tells whether the problem has this type of ACME, such as "badNonce". */
bool acme_problem_is(const json_t *problem, const char *type);
/* Tells whether the problem is a limit on certificates, in the words of Let's Encrypt. */
bool acme_problem_is_certificate_limit(const json_t *problem);
/* Tells whether the problem names the host, in a subproblem or else in its text. A limit on certificates may name a
 * domain above it instead. */
bool acme_problem_concerns(const json_t *problem, const char *host);
/* Writes `what`, the type and the details in printable ASCII. Of the subproblems it takes the one of the host, which
 * may be NULL, or else the first. */
void acme_problem_describe(const json_t *problem, const char *what, const char *host, char *text, size_t size);

#endif
