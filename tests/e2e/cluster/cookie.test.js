// A cookie that ends in a line end, as one from a Kubernetes secret does (N-9601).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { BINARY, Child, LINUX_ONLY, Run, atLast, ctl, eventually, within } = require("../harness");

const SETTINGS = `node: {name: "@NAME@", cookie: "\${COOKIE}", listen_address: 127.0.0.1, reconnect_max_ms: 200}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: api}]}]\n`;
const DIALS = `${SETTINGS}pubsub: {nodes: [app@127.0.0.1]}\n`;
let run, app;

before(async () => {
  run = await Run.start();
  app = await run.beam("app");
});
after(() => run?.stop());

const setCookie = (cookie) => app.run(`Node.set_cookie(:${JSON.stringify(cookie)})`);
const start = (name, settings) => run.gateway(settings, { name, env: { COOKIE: "secret\n" } });
const linksOf = async (name) => (await app.run("Node.list(:hidden)")).split(`"${name}`).length - 1;

for (const [name, cookie] of Object.entries({ with: "secret\n", without: "secret" })) {
  it(`dials a node ${name} the line end, and doubts no cookie`, async () => {
    await setCookie(cookie);
    const gateway = await start(`dials_${name}_`, DIALS);
    await eventually(async () => (await linksOf(`dials_${name}_`)) === 1, "the link");
    assert.doesNotMatch(gateway.log(), /is the cookie the same/);
    await gateway.stop();
  });

  it(`accepts a node ${name} the line end`, async () => {
    await setCookie(cookie);
    const gateway = await start(`accepts_${name}`, SETTINGS);
    await eventually(async () => (await app.run(`Node.connect(:"${gateway.node}")`)) === "true", "the link");
    await gateway.stop();
  });
}

it("connects each worker", { skip: LINUX_ONLY }, async () => {
  await setCookie("secret\n");
  const gateway = await start("many", `${DIALS}workers: 2`);
  await eventually(async () => (await linksOf("many")) === 2, "the links");
  await gateway.stop();
});

it("still names a cookie that is wrong in both forms", async () => {
  await setCookie("other\n");
  const gateway = await start("wrong", DIALS);
  await eventually(async () => /cookie/.test((await ctl(gateway, "health")).out), "the finding");
  assert.equal(await linksOf("wrong"), 0);
  await gateway.stop();
});

it("lets --import reach the node by RELEASE_COOKIE", async () => {
  await setCookie("secret\n");
  const env = { ...run.env, RELEASE_COOKIE: "secret\n", BEAMGATE_COOKIE: undefined };
  const importer = run.add(new Child("import", BINARY, ["--import", app.node], { env, cwd: run.dir }));
  await within(atLast(60000), importer.exited, "the import");
  assert.match(importer.log(), /PhoenixGenApi/); // It has looked for the library, which this node does not run.
});
