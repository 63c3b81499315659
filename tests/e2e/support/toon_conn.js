// Lets a client that was written for JSON use a TOON socket.
"use strict";

// Makes a new Conn send its frames as TOON, and receive them as JSON. A frame that is no TOON throws.
async function speakToon(conn) {
  const toon = await import("@toon-format/toon");
  conn.send = (frame) => conn.ws.send(toon.encode(frame));
  conn.ws.removeAllListeners("message");
  conn.ws.on("message", (data) => conn.inbox.put(JSON.stringify(toon.decode(data.toString()))));
}

module.exports = { speakToon };
