// The soak's browsers with a session of the application. A call may fail while things break, but each answer names the
// session's own user, a guest gets none, and a logout closes the socket (H-200, H-203).
"use strict";
const assert = require("node:assert/strict");
const { eventually, sleep } = require("../../harness");
const { Closed, Tab, newSession } = require("../sessions");
const { pause } = require("./soak_pace");

// The nodes share no database, so a socket that is between two of them gets the broadcast again.
async function logOut(world, tab, { token }) {
  const code = `App.Endpoint.local_broadcast("users_sessions:${token}", "disconnect", %{})`;
  await eventually(async () => {
    await Promise.allSettled([world.nodes.app1, world.nodes.app2].map((node) => node.run(code)));
    await sleep(500);
    return tab.conn.ws.readyState !== 1;
  }, "the logout has closed the socket");
}

async function visit(world, tab, session, r, counts) {
  if ((await tab.join()) !== "ok") return;
  for (let calls = 1 + r.below(4); calls > 0; calls--) {
    const { success, result } = await tab.call("whoami", { user_id: "root" });
    if (success) {
      assert.ok(session.csrf, "a guest has got an answer");
      assert.deepEqual([result.user, result.token], [session.user, session.token]);
      counts.sessionCalls++;
    }
    await pause(r.below(2000));
  }
  if (session.csrf) await logOut(world, tab, session);
}

// Makes visits by this transport until over() says so.
async function visitWithSessions(world, counts, transport, r, over) {
  for (let n = 0; !over(); n++) {
    const session = { ...newSession(`${transport}${n}`), ...(r.chance(0.2) && { csrf: null }) };
    const tab = await Tab.open(r.pick(world.gateways), transport, session).catch(() => null);
    try {
      if (tab) await visit(world, tab, session, r, counts);
    } catch (error) {
      if (!(error instanceof Closed)) world.ledger.violations.push(`the session of ${session.user}: ${error.message}`);
    }
    tab?.conn.terminate();
    await sleep(200);
  }
}

module.exports = { visitWithSessions };
