// A node as OTP 30 is announced to be: a relay takes the flag ALIAS out of its handshake with a gateway.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const net = require("node:net");
const { config } = require("../harness");

const ALIAS = 1n << 35n;
const [ALIAS_SEND, ALTACT_SIG_SEND] = [33, 37];

// Passes bytes on, and clears the flag in the first packet that has flags.
function passWithoutAlias(from, to) {
  let held = Buffer.alloc(0);
  from.on("error", () => {}).on("close", () => to.destroy());
  from.on("data", (chunk) => {
    if (!held) return to.write(chunk);
    held = Buffer.concat([held, chunk]);
    for (let at = 0; at + 11 <= held.length; at += 2 + held.readUInt16BE(at)) {
      if (held.toString("latin1", at + 2, at + 3) !== "N") continue;
      held.writeBigUInt64BE(held.readBigUInt64BE(at + 3) & ~ALIAS, at + 3);
      to.write(held);
      held = null;
      break;
    }
  });
}

async function callsWithoutAlias(run, elixir) {
  const node = await run.beam("unaliased", { elixir });
  const port = Number(await node.run('elem(:erl_epmd.port_please(~c"unaliased", {127, 0, 0, 1}), 1)'));
  const sent = [];
  const relay = net.createServer((near) => {
    const far = net.connect(port, "127.0.0.1");
    near.on("data", (chunk) => sent.push(chunk));
    passWithoutAlias(near, far);
    passWithoutAlias(far, near);
  });
  await once(relay.unref().listen(0, "127.0.0.1"), "listening");
  const text = config().replaceAll("svc@127.0.0.1", `unaliased@127.0.0.1:${relay.address().port}`);
  const gateway = await run.gateway(text, { name: "relayed" });
  const name = ':"relayed@127.0.0.1"';
  const hasSent = (op, size) => Buffer.concat(sent).includes(Buffer.from([112, 131, 104, size, 97, op]));

  assert.equal(await node.run(`Node.ping(${name})`), ":pong");
  assert.equal(await node.run(`GenServer.call({:net_kernel, ${name}}, {:is_auth, node()}, 60_000)`), ":yes");
  assert.equal(await node.run(`:rpc.block_call(${name}, :erlang, :node, [], 60_000)`), name);
  assert.equal(hasSent(ALIAS_SEND, 3), false);
  const hasReplacement = JSON.parse(await node.run("System.otp_release()")) >= 28;
  assert.equal(hasSent(ALTACT_SIG_SEND, 4), hasReplacement);

  // The ping's answer comes after the one that the caller has given up.
  const lateReplies = `Task.await(Task.async(fn ->
    ref = :erlang.alias(); :erlang.unalias(ref)
    send({:net_kernel, ${name}}, {:"$gen_call", {self(), [:alias | ref]}, {:is_auth, node()}})
    :pong = Node.ping(${name})
    elem(Process.info(self(), :message_queue_len), 1)
  end), :infinity)`;
  assert.equal(await node.run(lateReplies), hasReplacement ? "0" : "1");
  await gateway.stop();
  await node.kill();
  relay.close();
}

module.exports = { callsWithoutAlias };
