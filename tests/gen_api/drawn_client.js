// Plays drawn calls against a gateway, and makes the outcomes of drawn_judge.js of what comes back.
"use strict";
const { Conn } = require("../e2e/client");
const { httpGet } = require("../e2e/harness");
const { parse } = require("./frames");

const SOCKETS = 40;

const withoutSuffix = (text) => text.replace(/~\w+-\d\b/g, "");
const markersIn = (text) => [...new Set(text.match(/(?<=MARK_)\w+/g))].sort();
const isAck = (push) => push.success && push.async;
const isFirstChunk = (push) => push.result?.request_id;

// Resolves with a function that returns what the client has seen. Call it when the gateway is idle, since a hook can
// hide from the library's client that more is to come.
async function byChannel(gateway, c, { query, topic, payload }) {
  const conn = await (await Conn.open(gateway, `${query}&vsn=2.0.0`)).join(topic);
  conn.send(["1", "call", topic, "api", payload]);
  const texts = [];
  const next = async () => {
    texts.push(await conn.recv(60000, `the answer to ${JSON.stringify(c)} after ${texts}`));
    const [, , , event, body] = texts.at(-1).startsWith("[") ? JSON.parse(texts.at(-1)) : [];
    return { event, body };
  };
  let frame, isAcknowledged;
  while ((frame = await next()).event === "api") isAcknowledged = isAck(frame.body);
  if (frame.event === "phx_reply" && isAcknowledged)
    while ((frame = await next()).event === "api" && frame.body.has_more);

  const finish = async () => {
    if (frame.event) texts.push(...(await conn.fence().catch(() => [])));
    conn.terminate();
    const frames = texts.filter((text) => text.startsWith("[")).map(parse);
    const pushes = frames.filter((f) => f[3] === "api").map((f) => f[4]);
    const hasReply = frames.some((f) => f[3] === "phx_reply" && f[4].status === "ok");
    const isWhole = c.type === "none" || (pushes.length > (c.type ? 1 : 0) && !pushes.at(-1).has_more);
    return {
      text: texts.join(),
      ok: hasReply && isWhole && pushes.every((push) => push.success),
      value: c.type === "stream" ? pushes.find(isFirstChunk)?.result.result : pushes.at(-1)?.result,
      canRetry: pushes.some((push) => push.can_retry),
    };
  };
  if (c.type && c.after && frame.event) return finish;
  const seen = await finish();
  return () => seen;
}

async function byHttp(gateway, c, { query, payload }) {
  const headers = { "content-type": "application/json", "x-request-id": payload.request_id };
  if (payload.version) headers["api-version"] = payload.version;
  const options = { method: "POST", headers, body: JSON.stringify(payload.args) };
  const { status, body } = await httpGet(gateway.port, `/api/drawn/${payload.request_type}?${query}`, options);
  const values = parse(`[${body.trim().split("\n").join(",")}]`);
  const error = status >= 300 ? values[0] : c.type === "stream" && values.at(-1)?.error;
  const value = c.type === "stream" ? values[0]?.result : c.type === "none" ? undefined : values[0];
  return () => ({ text: body, ok: !error, value, canRetry: Boolean(error?.can_retry) });
}

// Takes a list of {c, call, overHttp}, and resolves with what their clients have seen.
async function play(gateway, calls, awaitIdle) {
  const finishes = [];
  const queue = calls.entries();
  const socket = async () => {
    for (const [i, { c, call, overHttp }] of queue)
      finishes[i] = await (overHttp ? byHttp : byChannel)(gateway, c, call);
  };
  await Promise.all(Array.from({ length: SOCKETS }, socket));
  await awaitIdle();
  return Promise.all(finishes.map((finish) => finish()));
}

// runs are the case's lines of Drawn.take_runs/0.
function outcomeOf(c, { text, ok, value, canRetry }, runs) {
  const times = runs.filter((run) => run.startsWith("function")).length;
  const isOk = ok && (c.type !== "none" || times > 0);
  return {
    markers: markersIn(text),
    runs: [...new Set(runs.map((run) => withoutSuffix(run).slice(0, 200)))].sort(),
    times,
    ok: isOk,
    value: isOk ? JSON.stringify(value ?? null) : undefined,
    canRetry,
  };
}

module.exports = { outcomeOf, play };
