// Live results with each combination of the gateway, the package and the client of the last release and of this one.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, sleep } = require("../harness");
const { BoardSite, buildReleases } = require("../support/board_site");
const { RELEASE } = require("../support/releases");
const { allShow } = require("../support/followers");

const VERSIONS = [RELEASE.version, "now"];
const SAVES = 25;
// With its pauses, a follower makes at most 15 requests while these saves last. A reload for each save would not fit.
const more = `requests: {scope_check_interval_ms: 1000}
rate_limiter: {global_limits: [{key: user_id, max_requests: ${2 * SAVES - 2}, window_ms: 10000}]}`;
let run, releases;

async function saveAndFollow(site, options) {
  const api = site.connect(options);
  const tab = site.follow(api, "board/row", { row: 1 });
  const shows = (title) => allShow([tab], (shown) => shown === title, title);
  await shows("first");
  for (let n = 1; n <= SAVES; n++, await sleep(100)) await api.call("board/put", { title: `1:${n}` });
  await shows(`1:${SAVES}`);
  site.write(api.user, "found by a check");
  await shows("found by a check");
  const stranger = site.connect(options);
  await assert.rejects(stranger.live("board/get", { owner: api.user }).next(), { code: "permission_denied" });
}

describe("live results among releases (F-7410, F-7415, F-7422)", { skip: RELEASE.skip }, () => {
  before(async () => {
    run = await Run.start();
    releases = await buildReleases(run);
  });
  after(() => run?.stop());

  for (const gateway of VERSIONS) {
    for (const node of VERSIONS) {
      it(`both clients save and follow with the gateway of ${gateway} and the package of ${node}`, async (t) => {
        const site = new BoardSite(run, { binary: releases[gateway].binary, ebin: releases[node].ebin });
        await site.start({ more });
        t.after(() => site.stop());
        const byEachWay = ({ client }) =>
          ["channel", "polling", "fetch"].map((way) => saveAndFollow(site, { way, client }));
        await Promise.all(Object.values(releases).flatMap(byEachWay));
      });
    }
  }
});
