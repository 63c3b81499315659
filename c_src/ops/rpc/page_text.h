/*
 * page_text.h: text for people made of a term by a template, in which {TAG} stands for a part of the term:
 *
 *   {path}          what Elixir puts for #{value}; path: "checks.vm.status", with numbers for elements of a tuple
 *   {path:FW}       in the form F, padded to W characters; either may be missing. F is i: as inspect shows it;
 *                   b: bytes; t: milliseconds since 1970; u: an uptime; d: milliseconds, or infinity;
 *                   s: a status with its mark; m: the mark alone; n: how many elements
 *   {?path}...{/}   only where there is such a value, that is neither nil, false nor empty; {^path} where there is none
 *   {>path}...{/}   with the value in place of the term
 *   {#path}...{/}   for each element of a list, or each value of a map, whose key is {@}
 *   {.} {+}         the term itself; the number of the element, from 1
 *   {,} {;}         between elements
 *   {$0} {$limit}   an argument of the call; an option in its first argument
 */
#ifndef BEAMGATE_PAGE_TEXT_H
#define BEAMGATE_PAGE_TEXT_H

#include "cluster/otp/rpc_server.h"

enum { PAGE_INSPECT_MAX = 4096 /* bytes of one value that is shown as Elixir writes it */ };

/* Appends it. call: for its arguments; NULL where the template names none. */
void page_text(struct buf *out, const char *text, struct slice term, const struct rpc_call *call);

#endif
