// The frames that a client receives for one row of table.js, in a form that can be recorded and compared. Nothing is
// left out but the order of an object's keys, which depends on the release of OTP.
"use strict";
const crypto = require("node:crypto");

const TOPIC = "api:lobby";
const LONG = 4000;

// JSON.parse makes 1 of 1.0 and rounds large integers, so such numbers are kept as their text.
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const exact = (token) => (token[0] === '"' || /^-?\d{1,15}$/.test(token) ? token : `{"number":"${token}"}`);

function sorted(_key, value) {
  if (value === null || typeof value !== "object" || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}

const parse = (text) => (text.startsWith("[") ? JSON.parse(text.replace(TOKEN, exact), sorted) : text);

// Returns { count, frames }. Of a long conversation only a digest is kept.
function summarize(texts) {
  const frames = texts.map(parse);
  const json = JSON.stringify(frames);
  if (json.length <= LONG) return { count: frames.length, frames };
  return { count: frames.length, sha256: crypto.createHash("sha256").update(json).digest("hex") };
}

// The following functions build the frames that a row expects where beamgate differs. n counts the row's requests.
const RESPONSE = { async: false, can_retry: false, error: null, has_more: false, result: null, success: true };
const response = (fields, n = 1) => ({ ...RESPONSE, request_id: `r${n}`, ...fields });
const push = (fields, n = 1) => ["1", null, TOPIC, "api", response(fields, n)];
const failure = (error, n = 1, fields = {}) => push({ success: false, error, ...fields }, n);
const reply = (status, text, n = 1) => ["1", `ref${n}`, TOPIC, "phx_reply", { response: text, status }];

module.exports = { TOPIC, failure, parse, push, reply, response, summarize };
