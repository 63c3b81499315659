// The same as Poster.java, with undici. Usage: node undici_poster.js UNDICI_FOLDER CA_FILE ORIGIN PAUSES...
"use strict";
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

const [folder, caFile, origin, ...callers] = process.argv.slice(2);
const { Agent, request } = require(folder);

async function post(dispatcher, body) {
  try {
    const answer = await request(`${origin}/order/undici`, { method: "POST", body, dispatcher });
    await answer.body.text();
    return answer.statusCode;
  } catch (error) {
    return error.message;
  }
}

callers.forEach(async (pauses, caller) => {
  const dispatcher = new Agent({ allowH2: true, keepAliveTimeout: 60000, connect: { ca: fs.readFileSync(caFile) } });
  for (const [index, pause] of pauses.split(",").entries()) {
    const id = `${caller}-${index}`;
    console.log(`${id} ${await post(dispatcher, id)}`);
    await sleep(Number(pause));
  }
  await dispatcher.destroy();
});
