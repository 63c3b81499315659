// The demo's live result: one socket follows the count of votes, while another votes. It does by hand what the
// generated client's live() does, since the demo must run without TypeScript.
"use strict";
const { eventually } = require("../../tests/e2e/harness");

const EVENT = "phoenix_gen_api";
const VOTES = 3;

// Returns a function that sends a request of the service `votes`. Each request's id is its name.
function joinVotes(socket, onResponse) {
  const channel = socket.channel("api:votes", {});
  channel.on(EVENT, onResponse);
  return new Promise((resolve, reject) => {
    const send = (name) => channel.push(EVENT, { service: "votes", request_type: name, request_id: name });
    channel
      .join()
      .receive("ok", () => resolve(send))
      .receive("error", (reason) => reject(new Error(`the join was refused: ${JSON.stringify(reason)}`)));
  });
}

// `connect` opens a socket. Rejects unless the follower sees each vote.
async function followVotes(connect, say) {
  const sockets = [connect(), connect()];
  let shown;
  say('\nA live result, as api.live("votes/count") gives it:');
  const ask = await joinVotes(sockets[0], ({ request_id, result }) => {
    if (request_id === "count:changes" && result === true) ask("count");
    if (request_id === "count") say(`   the follower has ${(shown = result)}`);
  });
  const send = await joinVotes(sockets[1], () => {});
  ask("count:changes");
  await eventually(() => shown === 0, "the follower has the first count");
  for (let votes = 1; votes <= VOTES; votes++) {
    say("   another socket votes");
    send("vote");
    await eventually(() => shown === votes, "the follower has the vote");
  }
  for (const socket of sockets) socket.disconnect();
}

module.exports = { followVotes };
