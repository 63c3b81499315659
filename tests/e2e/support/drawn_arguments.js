// Draws the types of arguments. A type has its Elixir `source`, and `draw()`, which gives the JSON of a value.
"use strict";

const UUID = "550e8400-e29b-41d4-a716-446655440000";
const SCALARS = {
  integer: [0, -7], pos_integer: [1, 4], "-2..3": [-2, 3], "1 | 4": [1, 4], float: [0.5, 2], number: [-3, 0.5],
  timeout: [0, "infinity"], boolean: [true, false], true: [true], nil: [null], ":asc | :desc": ["asc", "desc"],
  "String.t()": ["", "x"], nonempty_binary: ["x"], "Ecto.UUID.t()": [UUID], "Decimal.t()": ["-9.90", "1E+3"],
  "Date.t()": ["2024-02-29"], "Time.t()": ["10:00", "23:59:59.120"], "DateTime.t()": ["2026-03-01T10:00:00+07:00"],
  "NaiveDateTime.t()": ["2026-03-01T10:00", "2026-03-01T10:00:00"], term: [[null]], map: [{}, { a: 1 }], list: [[]],
};
const STRANGERS = [...Object.values(SCALARS).flat(), "NaN", "1e1000", "2023-02-29", "25:00", "2026-13-01T10:00"];
const labelled = (label, type) => ({ ...type, source: `(${label} :: ${type.source})` });
const objectOf = (fields) => Object.fromEntries(fields.map(({ key, type }) => [key, type.draw()]));

// Returns each scalar type, and then `count` others. A union of any two types has the label `mixed`.
function drawTypes({ below, pick }, count) {
  const scalar = (source) => ({ source, draw: () => pick(SCALARS[source]) });
  const union = (...types) => ({ source: types.map((t) => t.source).join(" | "), draw: () => pick(types).draw() });
  const fields = (next) => ["a", "b", "c?"].slice(below(3)).map((key) => ({ key, type: next(), optional: below(2) }));
  const map = (all) => ({
    source: `%{${all.map((f) => `${f.optional ? "optional" : "required"}(:${f.key}) => ${f.type.source}`)}}`,
    draw: () => objectOf(all.filter((f) => !f.optional || below(2))),
  });
  const tagged = (tag, next) => map([{ key: "tag", type: { source: `:${tag}`, draw: () => tag } }, ...fields(next)]);
  const list = (min, item) => ({
    source: `${min ? "nonempty_" : ""}list(${item.source})`,
    draw: () => Array.from({ length: min + below(3) }, item.draw),
  });
  const keywords = (min, all) => ({
    source: list(min, { source: all.map((f) => `{:${f.key}, ${f.type.source}}`).join(" | ") }).source,
    draw: () => objectOf(all.slice(0, min + below(3))),
  });
  const dictionary = (key, value) => ({
    source: `%{optional(${key.source}) => ${value.source}}`,
    draw: () => ({ [key.draw()]: value.draw() }),
  });
  const forms = [
    (next) => labelled("mixed", union(next(), next())),
    (next) => union(next(), scalar("nil")),
    (next) => union(tagged("asc", next), tagged("desc", next)),
    (next) => map(fields(next)),
    (next) => list(below(2), next()),
    (next) => keywords(below(2), fields(next)),
    (next) => dictionary(scalar(pick(["String.t()", "Ecto.UUID.t()"])), next()),
  ];
  const type = (depth) => (depth ? pick(forms)(() => type(below(depth))) : scalar(pick(Object.keys(SCALARS))));
  return [...Object.keys(SCALARS).map(scalar), ...Array.from({ length: count }, () => type(3))];
}

// Changes one place of a value.
function damage(random, json) {
  const keys = json && typeof json === "object" ? Object.keys(json) : [];
  if (keys.length === 0 || random.below(5) === 0) return random.pick(STRANGERS);
  const key = random.pick(keys), changed = { [key]: damage(random, json[key]) };
  if (Array.isArray(json)) return Object.assign([...json], changed);
  const others = Object.fromEntries(Object.entries(json).filter(([name]) => name !== key));
  return random.pick([others, { ...json, other: json[key] }, { ...json, ...changed }, { ...json, ...changed }]);
}

// Returns each value that has null in place of one empty string.
function withBlankAsNull(json) {
  if (json === "") return [null];
  const entries = json && typeof json === "object" ? Object.entries(json) : [];
  const changed = (key, value) => Object.assign(Array.isArray(json) ? [] : {}, json, { [key]: value });
  return entries.flatMap(([key, value]) => withBlankAsNull(value).map((other) => changed(key, other)));
}

module.exports = { damage, drawTypes, withBlankAsNull };
