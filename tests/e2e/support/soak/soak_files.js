// The soak's uploads and downloads. Calls run on the node `desk`, and the bytes reach the node `front`. A transfer may
// fail while things break, but one that ends well is whole and its user's own. No file is left (F-1631..F-1638).
"use strict";
const assert = require("node:assert/strict");
const { eventually } = require("../../harness");
const desk = require("../helpdesk");
const { post, read } = require("../http_client");
const { pause } = require("./soak_pace");

// These three give nothing if the request has failed.
const whole = (answer) => answer.catch(() => undefined);
const call = (gateway, user, name, args) =>
  whole(post(gateway, `/api/helpdesk/${name}?user_id=${user}`, args, { authorization: null }));
const get = (gateway, url) => whole(desk.visit(gateway, "GET", url).then(read));

// Each step takes a gateway of its own.
async function upload(anyGateway, user, r, counts) {
  const bytes = Buffer.alloc(r.below(600_000), user);
  const file = { name: user, type: "", size: bytes.length };
  const url = (await call(anyGateway(), user, "attach", { id: 1, file }))?.json?.details?.upload_url;
  const isCut = bytes.length > 0 && r.chance(0.2);
  const headers = { "transfer-encoding": "chunked" };
  const stored = url && (await whole(desk.put(anyGateway(), url, isCut ? bytes.subarray(1) : bytes, { headers })));
  if (stored?.status !== 200) return;
  assert.ok(!isCut, "a part of a file has got a receipt");
  const answer = await call(anyGateway(), user, "attach", { id: 1, file: { ...file, receipt: stored.text } });
  if (answer?.status !== 200) return;
  assert.deepEqual([answer.json.user, answer.json.name, answer.json.digest], [user, user, desk.digestOf(bytes)]);
  counts.uploads++;
}

async function uploadInOneCall(anyGateway, user, r, counts) {
  const bytes = Buffer.alloc(r.below(65_537), user);
  const isCut = bytes.length > 0 && r.chance(0.2);
  const file = { name: user, type: "", size: bytes.length, data: bytes.subarray(isCut ? 1 : 0).toString("base64") };
  const answer = await call(anyGateway(), user, "attach", { id: 1, file });
  if (answer?.status !== 200) return;
  assert.deepEqual([answer.json.user, answer.json.name, answer.json.digest], [user, user, desk.digestOf(bytes)]);
  counts.uploads++;
}

async function download(anyGateway, user, r, counts) {
  const args = { kind: r.pick(["binary", "written", "lines", "fails"]), text: user.repeat(100), count: r.below(500) };
  const offer = await call(anyGateway(), user, "export", args);
  if (offer?.status !== 200) return;
  const answers = await Promise.all([1, 2].map(() => get(anyGateway(), offer.json)));
  const complete = answers.filter((answer) => answer?.status === 200);
  assert.ok(complete.length <= (args.kind === "fails" ? 0 : 1), `${complete.length} downloads of ${args.kind}`);
  for (const { text } of complete) assert.ok(text === args.text.repeat(args.count), "another content");
  counts.downloads += complete.length;
}

// Transfers files until over() says so, and breaks the link between the two nodes now and then.
async function transferFiles(world, counts, name, r, over) {
  const anyGateway = () => r.pick(world.gateways.filter((gateway) => !gateway.isAlone));
  for (let n = 0; !over(); n++, await pause(r.below(2000))) {
    const user = `${name}-${n}`;
    const cut = async () => {
      await pause(r.below(100));
      await world.nodes.desk.run(`Node.disconnect(:"${world.nodes.front.node}")`);
    };
    try {
      const transfer = r.pick([upload, uploadInOneCall, download, download]);
      await Promise.all([transfer(anyGateway, user, r, counts), r.chance(0.2) && cut()]);
    } catch (error) {
      world.ledger.violations.push(`a file of ${user}: ${error.message}`);
    }
  }
}

// A file whose receipt was lost stays for a minute.
function noFileIsLeft({ run, nodes }) {
  const files = () => [nodes.desk, nodes.front].flatMap((node) => desk.temporaryFiles(run, node));
  return eventually(() => files().length === 0, "the temporary files are deleted", 120000);
}

module.exports = { noFileIsLeft, transferFiles };
