// Draws the SVG charts of docs/performance.md, in colours for light and dark pages.
"use strict";

const [WIDTH, LEFT, RIGHT, TOP, GROUP, BAR] = [760, 120, 130, 64, 76, 18];
const STYLE = `text { font: 13px system-ui, sans-serif; fill: #1f2328 } .head { font-weight: 600 }
    .page { fill: #fff } .gateway { fill: #0969da } .node { fill: #afb8c1 }
    @media (prefers-color-scheme: dark) {
      text { fill: #e6edf3 } .page { fill: #0d1117 } .gateway { fill: #4493f8 } .node { fill: #59636e }
    }`;

const text = (x, y, words, more = "") => `<text x="${x.toFixed(0)}" y="${y}"${more}>${words}</text>`;
const box = (kind, x, y, width, height = BAR) =>
  `<rect class="${kind}" x="${x.toFixed(1)}" y="${y}" width="${width.toFixed(1)}" height="${height}"/>`;

function svg(height, parts) {
  const size = `width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}"`;
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size} role="img">\n  ${parts.join("\n  ")}\n</svg>\n`;
}

// groups: [{ load, bars: [{ name, gateway, node }] }], with the times in microseconds.
function chart(groups) {
  const longest = Math.max(...groups.flatMap(({ bars }) => bars.map((bar) => bar.gateway + bar.node)));
  const scale = (WIDTH - LEFT - RIGHT) / longest;
  const height = TOP + groups.length * GROUP - 10;
  const drawBar = ({ name, gateway, node }, y) => [
    text(LEFT - 8, y + 14, name, ' text-anchor="end"'),
    box("gateway", LEFT, y, gateway * scale),
    box("node", LEFT + gateway * scale, y, node * scale),
    text(LEFT + (gateway + node) * scale + 8, y + 14, `${gateway.toFixed(0)} + ${node.toFixed(0)} µs`),
  ];
  const parts = [
    "<title>CPU time for one call</title>",
    `<style>\n    ${STYLE}\n  </style>`,
    box("page", 0, 0, WIDTH, height),
    text(16, 26, "CPU time for one call, with the recommended settings", ' class="head"'),
    box("gateway", 470, 15, 13, 13),
    text(489, 26, "the gateway"),
    box("node", 590, 15, 13, 13),
    text(609, 26, "the service's node"),
    ...groups.flatMap(({ load, bars }, i) => [
      text(LEFT, TOP + i * GROUP, load, ' class="head"'),
      ...bars.flatMap((bar, k) => drawBar(bar, TOP + i * GROUP + 8 + k * (BAR + 4))),
    ]),
  ];
  return svg(height, parts);
}

const [PLOT_LEFT, PLOT_WIDTH, PLOT_HEIGHT, PANEL] = [56, 680, 132, 190];
const LINE_STYLE = `polyline { fill: none; stroke-width: 2; stroke-linejoin: round }
    .rush { fill: #8c959f; opacity: 0.15 } .rule { stroke: #8c959f; stroke-width: 0.5 }
    .line0 { stroke: #218bff } .line1 { stroke: #2da44e; stroke-dasharray: 5 4 } .line2 { stroke: #e16f24 }`;

const polyline = (kind, points) =>
  `<polyline class="${kind}" points="${points.map((point) => point.map((n) => n.toFixed(0))).join(" ")}"/>`;
const level = (kind, x, y, width) =>
  polyline(
    kind,
    [x, x + width].map((end) => [end, y]),
  );

// panels: [{ load, lines }], with one line for each of up to three names. A line has the answers of each second.
// rush: [from, to], in seconds.
function timeChart({ names, panels, capacity, rush }) {
  const seconds = panels[0].lines[0].length;
  const highest = Math.max(capacity, ...panels.flatMap(({ lines }) => lines.flat()));
  const x = (second) => PLOT_LEFT + (second * PLOT_WIDTH) / seconds;
  const marks = Array.from({ length: Math.floor(seconds / 10) + 1 }, (_, i) => 10 * i);
  const drawPanel = ({ load, lines }, top) => {
    const y = (answers) => top + Math.round(PLOT_HEIGHT * (1 - answers / highest));
    const pointsOf = (line) => line.map((answers, second) => [x(second + 0.5), y(answers)]);
    return [
      text(x(rush[0]), top - 8, load, ' class="head"'),
      box("rush", x(rush[0]), top, x(rush[1]) - x(rush[0]), PLOT_HEIGHT),
      ...[0, capacity / 2, capacity].flatMap((answers) => [
        level("rule", PLOT_LEFT, y(answers), PLOT_WIDTH),
        text(PLOT_LEFT - 8, y(answers) + 4, answers, ' text-anchor="end"'),
      ]),
      ...marks.map((second) => text(x(second), y(0) + 18, `${second - rush[0]} s`, ' text-anchor="middle"')),
      ...lines.map((line, i) => polyline(`line${i}`, pointsOf(line))).reverse(),
    ];
  };
  const height = TOP + panels.length * PANEL;
  return svg(height, [
    "<title>Useful answers a second during a rush</title>",
    `<style>\n    ${STYLE}\n    ${LINE_STYLE}\n  </style>`,
    box("page", 0, 0, WIDTH, height),
    text(16, 26, `Useful answers a second, of ${capacity} that are possible; the rush is shaded`, ' class="head"'),
    ...names.flatMap((name, i) => [level(`line${i}`, 16 + i * 170, 46, 24), text(48 + i * 170, 50, name)]),
    ...panels.flatMap((panel, i) => drawPanel(panel, TOP + 26 + i * PANEL)),
  ]);
}

module.exports = { chart, timeChart };
