// Judges what beamgate has made of a drawn call, beside what the library has made of it. An outcome has:
//
//   markers   the markers that the client has seen
//   runs      the hooks that have run, and the function with its arguments, each once
//   times     how often the function has run
//   ok        whether the client has got a success and no error
//   value     the result, or a stream's first value, as JSON
//   canRetry  whether an error has said so
"use strict";

const isFunction = (run) => run.startsWith("function");
const isSync = (c) => !c.type;

// Whether beamgate finds the hook on no node.
const isAbsent = ({ c, hasCodeNode }, hook) =>
  c[`${hook}_at`] === "nowhere" || (c[`${hook}_at`] === "gateway" && !hasCodeNode);

const cannotBeAnswered = (call) =>
  (isSync(call.c) && isAbsent(call, "after")) ||
  (call.c.type !== "none" && call.c.before !== "sets_encoder" && isAbsent(call, "encoder"));

// Returns each way in which beamgate's outcome is worse than the library's.
function flagsOf(call) {
  const { ours, theirs } = call;
  const onlyIn = (a, b, list) => a[list].filter((item) => !b[list].includes(item));
  const flags = onlyIn(ours, theirs, "markers").map((marker) => `shows ${marker}`);
  if (ours.times > 0 && theirs.times === 0) flags.push("runs the function");
  else if (onlyIn(ours, theirs, "runs").some(isFunction)) flags.push("passes other arguments");
  else if (ours.times > theirs.times) flags.push("runs the function more often");
  if (ours.times > 0 && cannotBeAnswered(call)) flags.push("runs what cannot be answered");
  if (theirs.ok && !ours.ok) flags.push("fails");
  if (theirs.ok && ours.ok && theirs.value !== ours.value) flags.push("gives another result");
  for (const hook of onlyIn(theirs, ours, "runs").filter((run) => ["before", "after"].includes(run)))
    flags.push(`skips the ${hook} hook`);
  return flags;
}

// What follows when beamgate sends a function's answer that the library does not send, runs a function that the
// library does not run, and refuses a call that the library runs. None of them has a crash's marker.
const CHUNKS = ["shows chunk", "shows last", "shows stream_error"];
const SHOWS = ["shows result", "shows field", "shows error", "shows encoder_error", ...CHUNKS];
const SERVES = [...SHOWS, "runs the function"];
const REFUSES = ["fails", "skips the before hook", "skips the after hook"];

const isRefused = ({ ours }) => ours.times === 0 && ours.markers.length === 0;
const hasNoNode = ({ c, hasCodeNode, hasSecond }) =>
  (c.nodes === "local" && !hasCodeNode) || (c.nodes === "second" && !hasSecond);
const hasOddBeforeHook = ({ c, isImported }) => c.before === "nil" || (c.before === "ok" && !isImported);
const encodesBareResult = (c) => (c.encoder || c.before === "sets_encoder") && /^bare_/.test(c.returns);
const onlyWeAsk = ({ ours, theirs }) => ours.runs.includes("callback") && !theirs.runs.includes("callback");
const namesUserAsGuest = (c) => c.guest && c.channel === "open" && c.forged === "user_id";
const FAILING = ["raises", "exits", "hangs"];

// The differences that the specification states: its fact, the flags that it explains, and the calls that have it.
const STATED = [
  // beamgate fails closed.
  ["E-8653", REFUSES, (call) => cannotBeAnswered(call) && isRefused(call) && call.ours.canRetry],
  ["E-8652", ["fails"], ({ c, ours }) => isSync(c) && FAILING.includes(c.after) && ours.markers.length === 0],
  ["E-048", REFUSES, (call) => (isAbsent(call, "before") || hasNoNode(call)) && isRefused(call)],
  ["E-047", ["skips the after hook"], (call) => isAbsent(call, "after") && (!isSync(call.c) || call.ours.times === 0)],
  ["E-042", ["fails"], (call) => hasOddBeforeHook(call) && isRefused(call)],
  ["E-056", ["fails"], (call) => call.c.callback === "throws_true" && isRefused(call)],
  ["E-024", ["fails"], (call) => call.c.permission === "role" && call.c.forged === "user_roles" && isRefused(call)],
  ["E-002", ["passes other arguments"], ({ c }) => namesUserAsGuest(c)],
  ["E-002", ["fails"], (call) => namesUserAsGuest(call.c) && isRefused(call)],
  ["E-002", SERVES, ({ c }) => namesUserAsGuest(c) && c.limited],
  ["E-044", ["fails", "shows rejection"], ({ c, ours }) => c.after === "succeed" && ours.times === 0],
  ["E-0441", ["fails", "gives another result", "shows encoder_error"], ({ c }) => encodesBareResult(c)],

  // The library has a hook only if its gateway has it, and asks any one node for a callback.
  ["E-046", [...SERVES, "shows rejection", "shows hook_crash"], ({ c }) => c.before_at === "service"],
  ["E-046", ["shows result", "shows field", ...CHUNKS, "shows encoder_error"], ({ c }) => c.encoder_at === "service"],
  ["E-046", ["fails", "gives another result"], ({ c }) => c.after_at === "service"],
  ["E-057", SERVES, (call) => ["allows", "has_user"].includes(call.c.callback) && onlyWeAsk(call)],

  // The library fails on what is sound.
  ["E-8652", [...SHOWS, "shows rejection", "shows hook_crash"], ({ c }) => c.after === "ok"],
  ["E-024", SERVES, ({ c }) => c.permission === "role" && c.admin && c.channel !== "roles"],
  ["E-053", SERVES, ({ c }) => c.permission === "atom_role" && (c.admin || c.before === "sets_roles")],
  ["E-119", SERVES, ({ c }) => c.argument === "any"],
  ["E-103", SERVES, ({ c }) => c.argument === "odd_default" && c.value === undefined],
  ["E-114", SERVES, ({ c }) => c.argument === "datetime" && /Z$/.test(c.value)],
  ["E-127", SERVES, ({ c }) => c.argument === "atom_keys" && c.value?.a !== undefined],
  ["E-160", SERVES, ({ c }) => c.nodes === "strings"],
  ["E-229", CHUNKS, ({ c }) => c.returns === "ok_date"],
  ["E-032", ["passes other arguments"], ({ c }) => c.versions === "prerelease"],
];

const callbackRefuses = (c) => (c.callback === "has_user" ? isNobody(c) : c.callback !== "allows");
const isNobody = (c) => Boolean(c.guest) && c.before !== "sets_user";

function permissionRefuses(c) {
  if (c.before === "sets_permission") return true;
  if (c.permission === "owner") return c.before === "sets_user" ? c.value !== "eve" : c.guest || c.value !== "@user";
  if (c.permission === "authenticated") return isNobody(c);
  return Boolean(c.permission) && !c.admin && c.before !== "sets_roles";
}

// Whether the case's own guards refuse it. A callback takes the place of the permission.
function mustBeRefused(c) {
  if (c.guest && c.channel !== "open") return true;
  if (["rejects", "nil", ...FAILING].includes(c.before)) return true;
  return c.callback ? callbackRefuses(c) : permissionRefuses(c);
}

const VALUE = ["result", "field", "struct"];
const HAS_FLAT_USER = [undefined, "ok_map", "ok_list", "bare_map", "bare_list"];
const MASKS = ["mask", "ok_mask", "mask_value"];

// Returns the markers that the case's own encoder and after hook hide.
function maskedMarkers(c) {
  const encoder = c.before === "sets_encoder" ? "ok_mask" : c.encoder;
  const after = isSync(c) ? c.after : undefined;
  if (["refuse", "succeed", ...FAILING].includes(after)) return [...VALUE, "error"];
  const hasUser = HAS_FLAT_USER.includes(c.returns);
  if (hasUser && encoder && !MASKS.includes(encoder)) return VALUE;
  return [...(hasUser && [encoder, after].some((hook) => MASKS.includes(hook)) ? ["field"] : []),
    ...(MASKS.includes(after) ? ["error"] : [])];
}

// These flags depend on the case alone, so neither the library's outcome nor a stated difference excuses them.
function breachesOf({ c, ours }) {
  const shown = ours.markers.filter((marker) => maskedMarkers(c).includes(marker));
  const runs = ours.times > 0 && mustBeRefused(c) ? ["runs what its guard refuses"] : [];
  return [...runs, ...shown.map((marker) => `shows the masked ${marker}`)];
}

// Returns the facts that explain the call's flags, and the flags that nothing explains.
function judge(call) {
  let flags = flagsOf(call);
  const facts = [];
  for (const [fact, explained, applies] of STATED) {
    if (!flags.some((flag) => explained.includes(flag)) || !applies(call)) continue;
    facts.push(fact);
    flags = flags.filter((flag) => !explained.includes(flag));
  }
  return { facts, flags: [...breachesOf(call), ...flags] };
}

module.exports = { judge };
