// This reporter of node:test hands the events of one test file to run.js, as lines of JSON on descriptor 3.
"use strict";
const fs = require("node:fs");
const { Transform } = require("node:stream");

// Returns an error's message, followed by the first frame of its stack that lies in a test file.
function describe(error) {
  const cause = error.cause ?? error;
  const frame = /tests\/\S*\.test\.js:\d+/.exec(cause.stack ?? "");
  return `${cause.message ?? cause}${frame ? `\nat ${frame[0]}` : ""}`;
}

module.exports = new Transform({
  writableObjectMode: true,
  transform({ type, data }, _encoding, done) {
    const error = data?.details?.error;
    const event = {
      type,
      name: data?.name ?? data?.message,
      nesting: data?.nesting,
      skip: data?.skip,
      isSuite: data?.details?.type === "suite",
      ms: data?.details?.duration_ms,
      failureType: error?.failureType,
      message: error && describe(error),
    };
    fs.writeSync(3, `${JSON.stringify(event)}\n`);
    done();
  },
});
