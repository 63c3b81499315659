// Draws the charts of the console's Live tab as SVG.
const WIDTH = 300, HEIGHT = 80, SHORTEST_S = 60;

function svg(tag, attributes) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  return element;
}

// Returns the first of 1, 2, 5, 10, 20, ... times a power of ten that is at least n.
function ceiling(n) {
  const unit = 10 ** Math.floor(Math.log10(n || 1));
  return [1, 2, 5, 10].map((step) => step * unit).find((top) => top >= n);
}

// A line is broken where a value is missing, and a lone value is a dot.
function paths(values, top, className) {
  const runs = [[]];
  values.forEach((value, i) => {
    if (Number.isFinite(value)) runs.at(-1).push([(i / (values.length - 1)) * WIDTH, HEIGHT * (1 - value / top)]);
    else runs.push([]);
  });
  return runs.filter((run) => run.length).flatMap((run) => [
    svg("path", { class: `${className} area`, d: `M${run[0][0]},${HEIGHT}L${run.join("L")}V${HEIGHT}` }),
    svg("path", { class: `${className} line`, d: `M${run.join("L")}h0` }),
  ]);
}

// Returns {element, draw(history)}. Each of the lines turns a sample and its seconds into a value; format writes a
// value, and readout the values of one sample, which follows them.
// The chart covers the time for which there are samples.
export function chart({ id, title, lines, format, readout = (value) => format(value) }) {
  const [value, when, top, span] = [make("b"), make("small"), make("small", { className: "top" }), make("small")];
  const plot = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img" });
  const cursor = svg("path", { class: "cursor" });
  let series = [], shown = [], history, pointed = null;

  function read() {
    const last = series[0].length - 1, i = Math.round((pointed ?? 1) * last);
    const time = new Date(history.end_ms - (last - i) * history.step_s * 1000);
    value.textContent = Number.isFinite(series[0][i]) ? readout(...series.map((values) => values[i]), shown[i]) : "–";
    when.textContent = pointed === null ? "now" : time.toLocaleTimeString();
    cursor.setAttribute("d", pointed === null ? "" : `M${(i / last) * WIDTH},0V${HEIGHT}`);
  }

  function draw(newest) {
    history = newest;
    const { samples, step_s: step } = history, first = samples.findIndex(Boolean);
    shown = samples.slice(-Math.max(first < 0 ? 0 : samples.length - first, SHORTEST_S / step));
    series = lines.map((line) => shown.map((sample) => (sample ? line(sample, step) : undefined)));
    const most = ceiling(Math.max(0, ...series.flat().filter(Number.isFinite)));
    const grid = svg("path", { class: "grid", d: [0, 0.5, 1].map((y) => `M0,${y * HEIGHT}H${WIDTH}`).join("") });
    plot.replaceChildren(grid, ...series.flatMap((values, i) => paths(values, most, `s${i}`)), cursor);
    top.textContent = format(most);
    span.textContent = `${Math.round((shown.length * step) / 60)} min ago`;
    plot.setAttribute("aria-label", `${title} since ${span.textContent}, at most ${top.textContent}`);
    read();
  }

  plot.onpointermove = plot.onpointerleave = (e) => {
    const { left, width } = plot.getBoundingClientRect();
    pointed = e.type === "pointerleave" ? null : Math.min(1, Math.max(0, (e.clientX - left) / width));
    if (history) read();
  };
  const element = make("section", { className: `chart ${id}`, "data-testid": `chart-${id}` },
    make("div", { className: "ends" }, make("h2", null, title), value), top, plot,
    make("div", { className: "ends" }, span, when));
  return { element, draw };
}
