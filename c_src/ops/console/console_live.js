// The console's Live tab, which only the admin port serves. It uses make() of console.html, so all texts stay text.
import { chart } from "/chart.js";

const LOOK_MS = 2000, LOOKS_KEPT = 15, FAILURES_SHOWN = 100, FUNCTIONS_SHOWN = 100, ROUTES_SHOWN = 10;
const ROWS_MAX = 200, HIDDEN_LOOK_MS = 10000, ROUTES_KEPT_S = 900, FAILURES_KEPT = 100;
const PLAIN_NAMES = new Map([["lvu:*", "uploads of LiveViews"], ["lv:*", "other LiveViews"]]);
const FAILED = ["internal", "timeout", "unavailable"];
const REFUSED = ["invalid_request", "permission_denied", "rate_limited"];

const round = (n) => (n >= 100 ? Math.round(n).toLocaleString() : String(Number(n.toFixed(n >= 1 ? 1 : 2))));
const duration = (ms) => (ms >= 1000 ? `${round(ms / 1000)} s` : `${round(ms)} ms`);
const perSecond = (n) => `${round(n)} /s`;
const pill = (text, tone) => make("span", { className: `pill ${tone}` }, text);
const moduleName = (text) => text?.replace(/^Elixir\./, "");
const code = (text) => make("code", null, text);

// --- the figures of /metrics ---

// Returns {at, name: [{labels, value}]}.
function parse(text) {
  const all = { at: Date.now() / 1000 };
  for (const [, name, labels = "", value] of text.matchAll(/^(?:beamgate_)?(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
    const pairs = [...labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map((l) => [l[1], l[2].replace(/\\(.)/g, "$1")]);
    (all[name] ||= []).push({ key: labels, labels: Object.fromEntries(pairs), value: Number(value) });
  }
  return all;
}

const sum = (samples = [], fits = () => true) => samples.reduce((n, s) => n + (fits(s.labels) ? s.value : 0), 0);
const looks = [];

// Returns the growth a second over the looks that are kept, and at the first look since the gateway's start.
function rates(name) {
  const now = looks.at(-1), then = looks.length > 1 ? looks[0] : { at: sum(now.process_start_time_seconds) };
  const before = new Map((then[name] ?? []).map((s) => [s.key, s.value])), seconds = Math.max(now.at - then.at, 1);
  return (now[name] ?? []).map((s) => ({ ...s, value: Math.max(0, s.value - (before.get(s.key) ?? 0)) / seconds }));
}

// Returns the bound that 99 of 100 did not exceed.
function p99(buckets, fits = () => true) {
  const counts = new Map();
  for (const { labels, value } of buckets)
    if (fits(labels)) counts.set(labels.le, (counts.get(labels.le) ?? 0) + value);
  const [bound] = [...counts].find(([, n]) => n > 0 && n >= 0.99 * counts.get("+Inf")) ?? [];
  return !bound ? "–" : bound === "+Inf" ? "> 10 s" : `≤ ${duration(bound * 1000)}`;
}

// --- the parts of the page ---

// Leaves what has not changed. What somebody is selecting or has reached by the keyboard is left too, and marked.
function update(element, ...children) {
  const selection = getSelection(), fresh = element.cloneNode();
  fresh.append(...children);
  const isSelected = !selection.isCollapsed && element.contains(selection.anchorNode);
  const inUse = element.hasChildNodes() && (isSelected || element.querySelector("a:focus-visible"));
  const hasChanged = !fresh.isEqualNode(element);
  element.classList.toggle("paused", Boolean(hasChanged && inUse));
  if (hasChanged && !inUse) element.replaceChildren(...fresh.childNodes);
}

// Returns a section with fill(rows, note). A title that begins with # is that of a column of numbers.
function table(id, title, head, ...controls) {
  const body = make("div", { className: "rows" });
  const cells = (tag, row) => make("tr", null, ...row.map((cell, i) =>
    make(tag, { className: head[i].startsWith("#") ? "number" : "" }, cell ?? "–")));
  const section = make("section", { className: id, "data-testid": `table-${id}` },
    make("div", { className: "bar" }, make("h2", null, title), ...controls), body);
  section.fill = (rows, note) => {
    const titles = make("thead", null, cells("th", head.map((text) => text.replace("#", ""))));
    const all = make("table", null, titles, make("tbody", null, ...rows.map((row) => cells("td", row))));
    update(body, rows.length ? all : "", note ? make("p", { className: "soft" }, note) : "");
  };
  return section;
}

const counted = (key) => ({ lines: [(sample, seconds) => sample[key] / seconds], format: perSecond });
const charts = [
  { id: "clients", title: "Clients", lines: [(sample) => sample.clients], format: round },
  { id: "requests", title: "Requests", ...counted("requests") },
  { id: "latency", title: "Latency", lines: [(s) => s.mean_us / 1000, (s) => s.p99_us / 1000], format: duration,
    readout: (mean, most, sample) => `${duration(mean)} · p99 ${sample.p99_is_above ? ">" : "≤"} ${duration(most)}` },
  { id: "refusals", title: "Refusals", ...counted("refusals") },
  { id: "failures", title: "Failures", ...counted("failures") },
].map(chart);
const findings = make("div", { className: "findings", "data-testid": "findings", role: "status" });
const vitals = make("dl"), gatewayName = make("h2", { "data-testid": "gateway-name" }, "Gateway");
const kind = make("select", { "aria-label": "Which calls to show", "data-testid": "kind" },
  new Option("all", ""), new Option("failures", "failed"), new Option("refusals", "refused"));
const search = make("input", { type: "search", placeholder: "Search", "aria-label": "Search the failures",
  "data-testid": "search-recent" });
const orderChoice = (what) => make("select", { "aria-label": `Order of the ${what}`, "data-testid": `order-${what}` },
  new Option("most used", "uses"), new Option("most failures", "failures"), new Option("slowest", "time"));
const orders = { routes: orderChoice("routes"), views: orderChoice("views") };
const tables = {
  applications: table("applications", "Applications", ["node", "state", "#pages/s", "#failed", "#in flight", "#mean",
    "#p99", "#clients", "#connects and joins/s", "#failed", "endpoint", "Phoenix", "Plug"]),
  recent: table("recent", "Last failures and refusals", ["time", "#times", "class", "what", "node", "request id",
    "reason"], make("span", { className: "controls" }, search, kind)),
  routes: table("routes", "Routes", ["last 20 s", "#pages/s", "#refused", "#failed", "#mean"], orders.routes),
  views: table("views", "LiveViews and channels", ["last 20 s", "#joins/s", "#failed", "#mean", "#events/s", "#mean",
    "#crashes"], orders.views),
  functions: table("functions", "Functions", ["by time spent", "#calls/s", "#refused", "#failed", "#waiting",
    "#running", "#all calls", "#all refused", "#all failed", "permission"]),
  load: table("load", "Limits on running calls", ["name", "set by", "#running", "#limit", "#waiting", "#refused/s",
    "#all refused"]),
  avoided: table("avoided", "Avoided nodes", ["node", "function"]),
  releases: table("releases", "Releases that differ", ["service", "release"]),
  fleet: table("fleet", "Fleet", ["member", "state", "version", "#clients", "#requests/s", "findings"]),
  nodes: table("nodes", "Nodes", ["name", "state", "#calls/s", "#failed", "#in flight", "#p99", "#KiB/s in", "#out"]),
  sockets: table("sockets", "Sockets", ["node", "path", "module", "origins"]),
  channels: table("channels", "Channels", ["client", "topic", "LiveView", "state", "node"]),
  limits: table("limits", "Limits reached", ["since the start", "#times"]),
};
let page, timer, lastFailures, shownChecks;

function showFindings(list) {
  // Only backticks around whole words mark code. Any other belongs to a name.
  const marked = (text) =>
    text.split(/(?<=^|[ (])`((?:(?! `).)+?)`(?=$|[.,;:)]*(?: |$))/).map((part, i) => (i % 2 ? code(part) : part));
  const row = (tone, word, text) => make("p", { className: tone }, pill(word, tone), make("span", null, ...text));
  const since = (s) => (s ? [make("small", { className: "soft" }, ` for ${age(Date.now() / 1000 - s)}`)] : []);
  const rows = list.map(({ severity, text, since_s }) =>
    row(severity === "error" ? "bad" : "warn", severity, [...marked(text), ...since(since_s)]));
  // A selection may hold back a finding's figures, but never the verdict.
  const checks = JSON.stringify(list.map(({ severity, check, text }) => [severity, check ?? text]));
  if (checks !== shownChecks) findings.replaceChildren();
  shownChecks = checks;
  update(findings, ...(list.length ? rows : [row("good", "healthy", ["The health checks find nothing wrong."])]));
}

// Returns the function's name, as a link to its form if it has one.
function named(service, type) {
  const name = [service, type].filter(Boolean).join(" · "), href = page.formOf(service, type);
  return href ? make("a", { href }, name) : name || null;
}

// A node's refusal has its error code as the class, so a wrong argument would have two names, by who has found it.
const classOf = (failure) => (failure.class === "invalid_argument" ? "invalid_request" : failure.class);

function requestId(id) {
  const element = make("code", { className: "request-id" }, id);
  element.title = element.textContent;
  return element;
}

// Equal rows are shown once, with the time and the request id of the newest. A full list may have dropped more of them.
function showRecent({ failed, refused }) {
  const all = [...(kind.value === "refused" ? [] : failed), ...(kind.value === "failed" ? [] : refused)];
  const groups = new Map(), wanted = search.value.trim().toLowerCase();
  for (const f of all.sort((a, b) => b.at_ms - a.at_ms)) {
    const texts = [classOf(f), f.service, f.function, f.node, f.reason], key = JSON.stringify(texts);
    if (![...texts, f.request_id].some((text) => text.toLowerCase().includes(wanted))) continue;
    if (!groups.has(key)) groups.set(key, { ...f, times: 0, tone: failed.includes(f) ? "bad" : "warn" });
    groups.get(key).times++;
  }
  const times = (f) => `${(f.tone === "bad" ? failed : refused).length < FAILURES_KEPT ? "" : "≥ "}${f.times}×`;
  const rows = [...groups.values()].slice(0, FAILURES_SHOWN).map((f) => [
    new Date(f.at_ms).toLocaleString([], Date.now() - f.at_ms < 864e5 ? { timeStyle: "medium" } : {}), times(f),
    pill(classOf(f), f.tone), named(f.service, f.function), f.node || null, requestId(f.request_id), f.reason]);
  tables.recent.fill(rows, rows.length ? "" : wanted ? "No matches." : "None since the start.");
}

const share = (part, all, tone) =>
  make("span", { className: part ? tone : "soft" }, all ? `${round((100 * part) / all)} %` : "–");

function showFunctions() {
  const byName = new Map(), name = "request_duration_seconds";
  const parts = { count: rates(`${name}_count`), sum: rates(`${name}_sum`), total: looks.at(-1)[`${name}_count`],
    waited: rates("request_wait_seconds_total") };
  for (const [part, samples = []] of Object.entries(parts)) {
    for (const sample of samples) {
      const key = JSON.stringify([sample.labels.service, sample.labels.request_type]);
      if (!byName.has(key)) byName.set(key, { ...sample.labels, count: [], sum: [], total: [], waited: [] });
      byName.get(key)[part].push(sample);
    }
  }
  const called = [...byName.values()].sort((a, b) => sum(b.sum) - sum(a.sum) || sum(b.total) - sum(a.total));
  const ended = (samples, results) => sum(samples, (labels) => results.includes(labels.result));
  const total = (n, tone) => make("span", { className: n ? tone : "soft" }, n.toLocaleString());
  const perCall = (f, seconds) => (sum(f.count) ? duration((seconds / sum(f.count)) * 1000) : null);
  const rows = called.slice(0, FUNCTIONS_SHOWN).map((f) => [
    f.service === "_OTHER" ? "unknown or other" : named(f.service, f.request_type), round(sum(f.count)),
    share(ended(f.count, REFUSED), sum(f.count), "warn"), share(ended(f.count, FAILED), sum(f.count), "bad"),
    perCall(f, sum(f.waited)), perCall(f, Math.max(0, sum(f.sum) - sum(f.waited))),
    total(sum(f.total), ""), total(ended(f.total, REFUSED), "warn"), total(ended(f.total, FAILED), "bad"),
    page.permissionOf(f.service, f.request_type) || null]);
  const rest = called.length - rows.length;
  tables.functions.hidden = rows.length + page.functionCount() === 0;
  const span = looks.length > 1 ? `of the last ${age(looks.at(-1).at - looks[0].at)}` : "averages since the start";
  tables.functions.fill(rows, rows.length
    ? `Rates are ${span}, and "all" counts since the start.${rest ? ` ${rest} more were called.` : ""}`
    : `${page.functionCount()} loaded, none called yet`);
}

function showLoad(now) {
  const limits = [...now.load_max_running ?? [], ...now.load_auto_limit ?? []];
  tables.load.hidden = limits.length === 0;
  tables.load.fill(limits.map(({ labels: { kind, name }, value }) => {
    const of = (samples) => sum(samples, (labels) => labels.kind === kind && labels.name === name);
    const option = { bound: "max_running", node_bound: "max_running_per_node" }[kind];
    return [code(name), option ?? pill("overload", "bad"), of(now.load_running), value,
      of(now.load_waiting), round(of(rates("load_refused_total"))), of(now.load_refused_total).toLocaleString()];
  }));
  const avoided = (now.load_node_avoided ?? []).filter((sample) => sample.value > 0);
  tables.avoided.hidden = avoided.length === 0;
  tables.avoided.fill(avoided.map(({ labels }) => [labels.node, code(labels.function)]));
}

const attempts = (row) => (row ? row.ok + row.refused + row.failed : 0);
const mean = (row) => (row?.mean_us === undefined ? null : duration(row.mean_us / 1000));

// Each of the things is {name, scope} with its rows by their kinds. The scope is shown where it tells two apart.
function fillOrdered(id, things, cells) {
  const measure = { uses: attempts, failures: (row) => row.failed, time: (row) => row.mean_us ?? 0 }[orders[id].value];
  const weight = (thing) => Object.values(thing.rows).reduce((n, row) => n + measure(row), 0);
  const label = ({ name, scope, idle }) => make("span", null, PLAIN_NAMES.get(name) ?? code(name),
    things.some((it) => it.name === name && it.scope !== scope) ? ` ${scope}` : "",
    idle ? make("small", { className: "soft" }, ` until ${age(idle)} ago`) : "");
  const first = things.sort((a, b) => a.idle - b.idle || weight(b) - weight(a) || a.name.localeCompare(b.name))
    .slice(0, ROUTES_SHOWN);
  const rest = things.length - first.length;
  tables[id].hidden &&= things.length === 0;
  tables[id].fill(first.map((thing) => [label(thing), ...cells(thing.rows)]),
    rest ? `and ${rest} more` : first.length ? "" : "None recently.");
}

// The gateway forgets a route after 20 s, which is too soon for somebody who clicks around and then looks.
const things = new Map();
function showRoutes({ seconds, rows }) {
  const now = Date.now() / 1000;
  for (const row of rows) {
    const key = JSON.stringify([row.name, row.scope]);
    if (things.get(key)?.at !== now) things.set(key, { name: row.name, scope: row.scope, rows: {}, at: now });
    things.get(key).rows[row.kind] = row;
  }
  for (const [key, thing] of things) if ((thing.idle = now - thing.at) > ROUTES_KEPT_S) things.delete(key);
  const rate = (row) => round(attempts(row) / seconds), failed = (row) => share(row?.failed, attempts(row), "bad");
  const all = [...things.values()];
  fillOrdered("routes", all.filter((thing) => thing.rows.route), ({ route }) =>
    [rate(route), share(route.refused, attempts(route), "warn"), failed(route), mean(route)]);
  fillOrdered("views", all.filter((thing) => !thing.rows.route), ({ join, event, end }) =>
    [rate(join), failed(join), mean(join), rate(event), mean(event),
      make("span", { className: end?.failed ? "bad" : "soft" }, end?.failed ?? 0)]);
}

// The states are those of all workers, and the reasons those of the one that has answered.
function showNodes(known) {
  const byName = new Map(known.map((row) => [row.node, row]));
  for (const { labels: { node }, value } of looks.at(-1).link_up ?? [])
    byName.set(node, { ...byName.get(node), node, up: value > 0 });
  const nodes = [...byName.values()].sort((a, b) => a.up - b.up || a.node.localeCompare(b.node));
  const traffic = ["receive", "transmit"].map((way) => rates(`link_${way}_bytes_total`));
  const [times, calls, failures] =
    ["call_duration_seconds_bucket", "call_duration_seconds_count", "node_call_failures_total"].map(rates);
  const rows = nodes.map(({ node, up, reason }) => {
    const fits = (labels) => labels.node === node;
    const [word, tone] = up ? ["up", "good"] : up === null ? ["seen", "warn"] : ["down", "bad"];
    const state = make("span", null, pill(word, tone), ` ${reason ?? ""}`);
    return [node, state, round(sum(calls, fits)), share(sum(failures, fits), sum(calls, fits), "bad"),
      sum(looks.at(-1).link_calls, fits), p99(times, fits),
      ...traffic.map((samples) => round(sum(samples, fits) / 1024))];
  });
  tables.nodes.fill(rows, rows.length ? "" : "No node is connected.");
}

// The figures are those of all workers, and the rows those of the one that has answered.
function showApplications(nodes) {
  const now = looks.at(-1), times = rates("node_page_duration_seconds_bucket");
  const counters = ["page_duration_seconds_count", "page_duration_seconds_sum", "page_failures_total",
    "socket_attempts_total", "socket_failures_total"].map((name) => rates(`node_${name}`));
  const rows = nodes.map((row) => {
    const fits = (labels) => labels.node === row.node && labels.application === String(row.application);
    const [pages, seconds, failures, sockets, socketFailures] = counters.map((samples) => sum(samples, fits));
    const word = row.state === "ready" && sum(now.node_avoided, fits) ? "avoided" : row.state;
    const tone = { ready: "good", avoided: "bad" }[word] ?? "warn";
    return [row.node, make("span", null, pill(word, tone), ` ${row.reason ?? ""}`), round(pages),
      share(failures, pages, "bad"), sum(now.node_pages_in_flight, fits),
      pages ? duration((1000 * seconds) / pages) : null, p99(times, fits), sum(now.node_clients, fits), round(sockets),
      share(socketFailures, sockets, "bad"), moduleName(row.endpoint), row.phoenix, row.plug];
  });
  tables.applications.hidden = rows.length === 0;
  tables.applications.fill(rows, "");
}

// A member sends the texts of its first few findings.
function showFleet(members) {
  const rows = members.map((m) => {
    const tone = { ready: "good", missing: "bad", incompatible: "bad" }[m.state] ?? "warn";
    const note = m.differs_in ? ` differs in ${m.differs_in}` : "";
    const texts = m.findings.map((text, i) =>
      make("div", null, i < m.errors ? pill("error", "bad") : pill("warning", "warn"), ` ${text}`));
    const more = m.errors + m.warnings - texts.length;
    return [m.member, make("span", null, pill(m.state, tone), note), m.version, m.clients, m.requests_per_s,
      texts.length ? make("div", null, ...texts, more > 0 ? `and ${more} more` : "") : null];
  });
  tables.fleet.hidden = rows.length === 0;
  tables.fleet.fill(rows, "");
}

function age(seconds) {
  const [size, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([size]) => seconds >= 2 * size) ?? [1, "s"];
  return `${Math.max(0, Math.floor(seconds / size))} ${unit}`;
}

// A worker's name is the gateway's with -w and its number.
function showVitals(now) {
  const { node } = now.node_info[0].labels, name = now.workers ? node.replace(/-w\d+@/, "@") : node;
  document.title = `${name} · beamgate console`;
  update(gatewayName, name, make("small", { className: "soft" },
    ` up ${age(now.at - sum(now.process_start_time_seconds))}`));
  const pairs = {
    "In flight": sum(now.requests_in_flight) + sum(now.pages_in_flight),
    Processor: `${round(100 * sum(rates("process_cpu_seconds_total")))} %`,
    Memory: `${round(sum(now.process_resident_memory_bytes) / 2 ** 20)} MiB`,
    "Loop lag": p99(rates("loop_lag_seconds_bucket")),
    Workers: now.workers ? `${sum(now.workers_ready)} of ${sum(now.workers)}` : 1,
    Version: now.build_info[0].labels.version,
  };
  update(vitals, ...Object.entries(pairs).map(([name, value]) =>
    make("div", null, make("dt", null, name), make("dd", null, value))));
  const hits = (now.limit_hits_total ?? []).filter((s) => s.value > 0);
  tables.limits.hidden = hits.length === 0;
  tables.limits.fill(hits.map(({ labels: l, value }) => [l.limit + (l.dry_run === "true" ? " (dry run)" : ""), value]));
}

// The gateway sends the first rows of each table, and those of one worker.
function showHosted(name, rows, columns) {
  const isPart = rows.length >= ROWS_MAX || (looks.at(-1).workers && name === "channels");
  const cell = (value, column) =>
    column === "state" ? pill(value, value === "joined" ? "good" : "warn")
      : column === "module" ? moduleName(value) : value;
  tables[name].hidden = rows.length === 0;
  tables[name].fill(rows.map((row) => columns.map((column) => cell(row[column], column))),
    isPart ? `This shows only some of the clients; beamgate ctl ${name} shows all.` : "");
}

async function get(path) {
  const response = await page.ask(path);
  return path.endsWith(".json") ? response.json() : response.text();
}

// A gateway that drains, or still waits for its nodes, need not have a finding.
async function unreadiness() {
  if (sum(looks.at(-1).ready) > 0) return [];
  const response = await fetch("/ready", { signal: AbortSignal.timeout(5 * LOOK_MS) });
  const { reason = "no reason is given" } = await response.json();
  return response.ok ? [] : [{ severity: "warning", text: `The gateway is not ready: ${reason}.` }];
}

// The tables of states are hidden, since they would show a stopped gateway's nodes as up.
function showSilence(severity, why) {
  const since = looks.length ? ` The figures are from ${new Date(looks.at(-1).at * 1000).toLocaleTimeString()}.` : "";
  showFindings([{ severity, text: why + since }]);
  page.element.classList.add("silent");
}

async function show() {
  const names = ["findings", "history", "failures", "routes", "nodes", "fleet", "applications", "sockets", "channels",
    "releases"];
  const [list, history, failures, routes, nodes, fleet, ...hosted] =
    await Promise.all(names.map((name) => get(`/${name}.json`)));
  for (const each of charts) each.draw(history);
  showRecent((lastFailures = failures));
  looks.push(parse(await get("/metrics")));
  while (looks.length > 2 && looks.at(-1).at - looks[0].at > (LOOKS_KEPT * LOOK_MS) / 1000) looks.shift();
  showFindings([...list, ...(await unreadiness())]);
  page.element.classList.remove("silent");
  showVitals(looks.at(-1));
  showRoutes(routes);
  showFunctions();
  showLoad(looks.at(-1));
  showNodes(nodes);
  showFleet(fleet);
  showApplications(hosted[0]);
  showHosted("sockets", hosted[1], ["node", "path", "module", "origins"]);
  showHosted("channels", hosted[2], ["client", "topic", "live_view", "state", "node"]);
  showHosted("releases", hosted[3], ["service", "release"]);
}

// Shows the present state, and goes on doing so while the tab can be seen.
export async function look() {
  clearTimeout(timer);
  if (page.element.hidden || document.hidden) return;
  const isOld = looks.length && Date.now() - looks.at(-1).at * 1000 > 3 * LOOK_MS; // The tab has been hidden.
  if (isOld && !page.element.classList.contains("silent")) showSilence("warning", "Asking the gateway.");
  await show().catch((error) => showSilence("error", error.message));
  clearTimeout(timer); // Two looks may overlap.
  timer = setTimeout(look, LOOK_MS);
}

// Builds the tab in `element`. formOf(service, type) returns the address of a function's form, if it has one, and
// permissionOf(service, type) who may call it. ask(path) resolves with a good response of the gateway.
export function start({ element, ask, formOf, permissionOf, functionCount }) {
  page = { element, ask, formOf, permissionOf, functionCount };
  document.head.append(make("link", { rel: "stylesheet", href: "/live.css" }));
  for (const name of ["applications", "routes", "views", "sockets", "channels", "limits", "fleet", "releases", "load",
    "avoided"])
    tables[name].hidden = true;
  const gateway = make("section", null, gatewayName, vitals);
  element.append(findings, make("div", { className: "charts" }, ...charts.map((each) => each.element), gateway),
    make("div", { className: "tables" }, ...Object.values(tables)));
  setInterval(() => document.hidden && get("/routes.json").then(showRoutes, () => {}), HIDDEN_LOOK_MS);
  search.oninput = () => lastFailures && showRecent(lastFailures);
  kind.onchange = orders.routes.onchange = orders.views.onchange = document.onvisibilitychange = look;
  tables.functions.onclick = (e) => {
    if (getSelection().isCollapsed && !e.target.closest("a")) e.target.closest("tr")?.querySelector("a")?.click();
  };
}
