// The longest turn of a gateway's loop, for the measurements that have real nodes.
"use strict";
const { sleep } = require("../e2e/harness");

// Asks through the node peer until the function that it returns is called, which gives the longest turn in milliseconds.
function watchTurns(peer) {
  let [longest, on] = [0, true];
  const look = async () => {
    longest = Math.max(longest, Number(await peer.run(":sys.get_state({:beamgate, :'beamgate@127.0.0.1'}, 60_000).longest_turn_us_1s")));
  };
  const watching = (async () => {
    for (; on; await sleep(400)) await look();
  })();
  return async () => {
    on = false;
    await watching;
    await look();
    return longest / 1000;
  };
}

module.exports = { watchTurns };
