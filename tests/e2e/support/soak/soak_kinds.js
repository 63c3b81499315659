// The kinds of call in the soak. Their functions are in tests/support/elixir/soak_service.ex. Each gets a text `v` that
// no other call has, and makes its answer of it.
//   name       its request_type, if that is not the key
//   type       its response_type, if that is not sync
//   service    its only service; without one it goes to `soak`, whose nodes break, or to `steady`, whose node does not
//   args       makes its further arguments
//   ok         judges its result
//   error      matches the errors that are right at any time
//   repeats    whether its FunConfig lets it run again
//   fields     replaces fields of its payload
//   isBare     whether its stream's first chunk has no Response around it (E-1461), and its last one is empty
//   isSpecial  whether only events send it
"use strict";
const { isDeepStrictEqual } = require("node:util");
const { TIMED } = require("../../harness");

const own = (q, result) => result === q.v;
const hooked = (q, result) => result?.[0] === "a" && result[1] === q.v;
const padded = (q, result) => result?.[0] === q.v && result[1].length === q.args.n;
const lasting = (most) => (r) => ({ ms: r.below(most) });
const pieces = (r) => ({ n: 3 + r.below(10), ms: r.below(3) * 5, bytes: 0 });
const oneOf = (count) => (r) => ({ n: r.below(count) });
const onDay = (day) => () => ({ lines: [{ day, order: "desc" }] });
const few = (r) => ({ n: r.below(10), ms: r.below(3) });
const endless = () => ({ n: "endless", ms: 50 });
const selected = (q, result) => isDeepStrictEqual(result, [{ v: q.v, day: "2024-01-01", link: { host: "shown" } }]);
const decimal = (q, result) => isDeepStrictEqual(result, [q.v, "1500"]);
const last = (q) => q.args.n + 1;

// Which of these texts a client gets depends on the drawn options.
const INTERNAL = /^Internal Server Error/;
const NOT_FOUND = /^(not_found|no such thing|Internal Server Error)/;
const WRONG_ARGUMENT = /"ms"|^Request processing failed/;

// These pass each value that is drawn for requests.max_depth and max_keys.
const PAST_JSON_LIMITS = {
  too_deep: JSON.parse("[".repeat(70) + "]".repeat(70)),
  too_wide: Object.fromEntries(Array.from({ length: 1100 }, (_, i) => [`k${i}`, i])),
};

const KINDS = {
  echo: { ok: own },
  echo_async: { type: "async", ok: own },
  echo_none: { type: "none" },
  pushed: { name: "echo", service: "pushed", ok: own },
  who: { ok: (q, result) => result?.[0] === q.v && result[1] === q.client.user },
  large: { ok: padded, args: (r) => ({ n: r.below(r.chance(0.1) ? 600000 : 20000) }) },
  struct: { ok: (q, result) => JSON.stringify(result) === JSON.stringify([{ v: q.v }, "2024-01-02"]) },
  slow_struct: { ok: (q, result) => JSON.stringify(result) === JSON.stringify({ v: q.v }), args: lasting(100) },
  broken_struct: { error: INTERNAL },
  encoded: { ok: (q, result) => result?.encoded === q.v },

  hash: { ok: own },
  sticky: { ok: own },
  own_node: { ok: own },
  dynamic: { ok: own },
  connected: { service: "soak", ok: own },
  lonely: { service: "soak", type: "async", ok: own, args: lasting(1000), repeats: true },
  lonely_none: { service: "soak", type: "none", isSpecial: true },
  released: { ok: own },
  released_async: { type: "async", ok: own, args: lasting(300), repeats: true },
  // The nodes only stop in order, but wait no longer than 2 s for a gateway that gets no CPU (E-2214).
  deployed: { service: "deployed", ok: own, args: lasting(800), never: TIMED ? /^Internal|^Call/ : undefined },

  slow: { ok: own, args: lasting(300) },
  slow_async: { type: "async", ok: own, args: lasting(300) },
  bounded: { ok: hooked, args: lasting(300) },
  bounded_none: { type: "none", args: lasting(300) },
  limited: { service: "soak", ok: own, error: /^Rate limit exceeded\. Please retry after \d+ seconds\.$/ },
  late: { service: "soak", error: /^(Call timed out|Internal Server Error)/, args: () => ({ ms: 600000 }) },

  fails: { error: INTERNAL },
  fails_async: { type: "async", error: INTERNAL },
  raises: { error: INTERNAL },
  refuses: { error: /^(not_found|sold_out|no such thing|Validation failed|Internal Server Error)/, args: oneOf(6) },
  ash_invalid: { error: /^(Validation failed|Internal Server Error)/ },
  exhausted: { error: /^(all retry attempts exhausted|Internal Server Error)/, repeats: true },
  second_try: { service: "steady", type: "async", ok: own },
  second_try_none: { service: "steady", type: "none" },
  bad_args: { name: "slow", error: WRONG_ARGUMENT, args: () => ({ ms: "many" }) },
  against_spec: { name: "slow", error: /"ms"|^Request processing failed|^Internal/, args: () => ({ ms: -1 }) },
  odd_result: { error: /^(Unexpected execution result|Internal Server Error)/, args: oneOf(4) },
  invalid: { name: "echo", fields: { service: null }, error: /^Invalid request: / },
  unknown: { error: /^unsupported function: unknown version latest$/ },

  asked: { ok: own },
  denied: { name: "asked", prefix: "no:", error: /^Permission denied$/ },
  before: { ok: (q, result) => result === `b:${q.v}` },
  rejected: { error: /^hook rejected: .*not_today/ },
  redirected: { ok: own },
  broken_before: { error: /^hook rejected: /, args: oneOf(4) },
  broken_callback: { error: /^Permission denied$/, args: oneOf(4) },
  broken_after: { error: INTERNAL, args: oneOf(4) },
  missing_hook: { error: /^(hook rejected: |Service temporarily unavailable)/ },
  after: { ok: hooked },

  stream: { type: "stream", ok: own, args: pieces, last },
  bounded_stream: { type: "stream", ok: own, args: pieces, last },
  endless: { type: "stream", ok: own, stop: true },
  broken_stream: { type: "stream", ok: own, error: NOT_FOUND },
  raising_stream: { type: "stream", error: /^(Internal Server Error|Stream producer is gone)/ },
  late_stream: { service: "soak", type: "stream", ok: own, error: /^Stream timed out/ },

  exposed: { ok: (q, result) => `${result}` === `${[q.v, q.client.user, 31]}`, args: onDay("2024-02-01") },
  exposed_wrong: { name: "exposed", error: /"lines\[0\]\.day"|^Internal Server Error/, args: onDay("2024-02-30") },
  exposed_blank: {
    name: "exposed", args: () => ({ lines: [{}] }),
    error: /"lines\[0\]\.day"|^Request processing failed|^Internal Server Error/,
  },
  selected: { ok: selected, args: () => ({ is_loaded: true }) },
  selected_unloaded: { name: "selected", error: INTERNAL, args: () => ({ is_loaded: false }) },
  exposed_decimal: { ok: decimal },
  exposed_export: { type: "stream", isBare: true, args: () => ({ n: 6 }), last: (q) => last(q) + 1 },
  exposed_batches: { type: "stream", isBare: true, args: () => ({ n: 60 }), last: (q) => last(q) + 1 },
  exposed_stream: { type: "stream", isBare: true, args: few, last: (q) => last(q) + 1 },
  exposed_endless: { name: "exposed_stream", type: "stream", isBare: true, args: endless, stop: true },

  too_long: { name: "echo", isSpecial: true, error: /^Invalid request: Request payload exceeds maximum size/ },
  // Only a dry run lets these through.
  too_deep: { name: "asked", isSpecial: true, ok: own, fields: { padding: PAST_JSON_LIMITS.too_deep } },
  too_wide: { name: "asked", isSpecial: true, ok: own, fields: { padding: PAST_JSON_LIMITS.too_wide } },

  // These wait until the test lets them go.
  held: { service: "steady", isSpecial: true, ok: hooked },
  held_async: { service: "steady", isSpecial: true, type: "async", ok: own },
  held_stream: { service: "steady", isSpecial: true, type: "stream", ok: own },
};

// Returns the kinds that clients send by chance to a gateway with these services.
const kindsFor = (services) =>
  Object.keys(KINDS).filter((name) => !KINDS[name].isSpecial && services.includes(KINDS[name].service ?? "steady"));

module.exports = { KINDS, PAST_JSON_LIMITS, kindsFor };
