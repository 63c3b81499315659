// Seeded values for the tests of TOON.
"use strict";

// Returns a maker of JSON values, rich in tables and in strings that need quotes. Keys are sorted, as Erlang has them.
// oddKey makes a key of any text.
function values(seed, oddKey = (text) => text) {
  const below = (n) => Math.floor(((seed = (seed * 48271) % 2147483647) / 2147483647) * n);
  const pick = (list) => list[below(list.length)];
  const parts = [..."abE01-+.#:,|[]{}\"\\/ \t\n\r\b\u0000\u007fé😀\ufeff", "true", "null", "05", "1e3", "- ", "[]"];
  const text = () => Array.from({ length: below(4) }, () => pick(parts)).join("");
  const number = () => pick([0, 1, -1, 1.5, 123456789, -0.000001, 1e-7, 1.25e21, 1000.5, 5e-324, below(1e6) / 1000]);
  const scalar = () => pick([text, text, number, () => pick([true, false, null])])();
  const key = () => (below(3) ? pick(["a", "b_1", "c.d", "id"]) : oddKey(text()).replace(/^\d+$/, "n$&"));
  const byBytes = (a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b));
  const keys = (least) => [...new Set(Array.from({ length: least + below(4) }, key))].sort(byBytes);
  const object = (names, make) => Object.fromEntries(names.map((name) => [name, make(name)]));
  const shape = (depth) => {
    const makers = object(keys(1), () => (depth > 0 && below(4) === 0 ? shape(depth - 1) : scalar));
    return () => object(Object.keys(makers), (name) => makers[name]());
  };
  const value = (depth) => {
    const inner = () => value(depth - 1);
    const list = (make) => Array.from({ length: below(4) }, make);
    const forms = [() => list(inner), () => list(scalar), () => list(shape(2)), () => object(keys(0), shape(2))];
    return depth === 0 ? scalar() : pick([scalar, () => object(keys(0), inner), ...forms])();
  };
  return () => value(4);
}

module.exports = { values };
