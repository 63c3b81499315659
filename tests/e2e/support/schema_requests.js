// Generates requests from an OpenAPI document, as a client generator or an assistant would, and judges the answers.
"use strict";
const assert = require("node:assert/strict");
const { AjvJsonSchemaValidator } = require("@modelcontextprotocol/client/validators/ajv");

const TEXTS = ["", "a", "Ann", "ünï\"\\", "two words", "x".repeat(40)];
const FORMATS = { uuid: "123e4567-e89b-12d3-a456-426614174000", "date-time": "2026-03-01T10:00:00Z" };
const ANYTHING = [null, true, -1, 0, 1.5, 7, 100, "", "text", [], [1.5], ["a"], {}, { a: 1 }];

function seeded(seed) {
  let state = Math.imul(seed, 0x9e3779b1) || 1;
  const below = (n) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % n;
  };
  return { below, pick: (list) => list[below(list.length)] };
}

// Returns the JSON text of a value that fits the schema, unless spoil() puts any value in some place.
function sample(schema, random, spoil) {
  const { below, pick } = random;
  const part = (inner) => sample(inner === true ? {} : inner, random, spoil);
  const number = (n) => (Number.isInteger(n) && below(2) ? `${n}.0` : `${n}`);
  const alternatives = schema.anyOf ?? schema.oneOf;
  if (spoil() || !(schema.type || alternatives)) return JSON.stringify(pick(ANYTHING));
  if (alternatives) return part(pick(alternatives));
  switch (pick([schema.type].flat())) {
    case "null":
      return "null";
    case "boolean":
      return `${below(2) === 0}`;
    case "number":
      return number(pick([0, 1, -3, 2.5, 200, 1e9]));
    case "integer": {
      const { minimum = -1000, maximum = 1000 } = schema;
      return number(pick(schema.enum ?? [minimum, maximum, minimum + below(maximum - minimum + 1)]));
    }
    case "string": {
      const fits = (text) => text.length >= (schema.minLength ?? 0) && text.length <= (schema.maxLength ?? 99);
      return JSON.stringify(FORMATS[schema.format] ?? pick(TEXTS.filter(fits)));
    }
    case "array": {
      const length = Math.min((schema.minItems ?? 0) + below(4), schema.maxItems ?? 9);
      return `[${Array.from({ length }, () => part(schema.items))}]`;
    }
    default: {
      const others = schema.additionalProperties;
      const wanted = ([name]) => (schema.required?.includes(name) ? !spoil() : below(2));
      const members = Object.entries(schema.properties ?? {}).filter(wanted);
      if (others ? below(2) : spoil()) members.push(["another", others || {}]);
      return `{${members.map(([name, inner]) => `${JSON.stringify(name)}:${part(inner)}`)}}`;
    }
  }
}

// Sends so many requests that fit the document and half as many that may not. A request gets 400 exactly if it does not
// fit, none gets 500, and each answer fits. send(path, body) resolves as post() does. Returns the count of each status.
async function holdsToDocument(document, send, { seed, count, skip = () => false }) {
  const random = seeded(seed);
  const ajv = new AjvJsonSchemaValidator();
  const validators = new Map();
  const fault = (schema, value) => {
    if (!validators.has(schema))
      validators.set(schema, ajv.getValidator({ ...schema, components: document.components }));
    return validators.get(schema)(value).errorMessage;
  };
  const paths = Object.keys(document.paths).filter((path) => !skip(path));
  const statuses = {};
  for (let i = 0; i < count * 1.5; i++) {
    const path = random.pick(paths);
    const { requestBody, responses } = document.paths[path].post;
    const { schema } = requestBody.content["application/json"];
    const body = sample(schema, random, () => i >= count && random.below(6) === 0);
    if (body[0] !== "{" || (body !== "{}" && !Object.keys(schema.properties).length)) continue;
    const wrong = fault(schema, JSON.parse(body));
    const { status, text, json } = await send(path, body);
    const what = `seed ${seed}: ${path} ${body} (${wrong ?? "fits"}) got ${status} ${text}`;
    assert.ok(i >= count || !wrong, what);
    assert.ok(status < 500 && (status === 400) === Boolean(wrong), what);
    const response = responses[status] ?? responses.default;
    const content = (response.$ref ? document.components.responses.Error : response).content ?? {};
    if (json !== undefined) assert.equal(fault(content["application/json"].schema, json), undefined, what);
    const lines = content["application/x-ndjson"]?.schema;
    for (const line of lines?.type === "object" ? text.trim().split("\n") : [])
      assert.equal(fault(lines, JSON.parse(line)), undefined, what);
    statuses[status] = (statuses[status] ?? 0) + 1;
  }
  return statuses;
}

module.exports = { holdsToDocument, seeded };
