// Each format of a push snapshot that a release has ever written opens whole. The node that has pushed has restarted
// since, so the gateway lends it the stored FunConfigs.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { storedAs } = require("../../compat/offers");
const { Conn } = require("../client");
const { Run, config, ctl, eventually } = require("../harness");

let run, svc;

before(async () => {
  run = await Run.start({ borrows: true });
  svc = await run.beam("svc");
});
after(() => run?.stop());

for (const [name, more] of Object.entries({ "pushed.snapshot": "", "fleet.snapshot": "fleet: shop\n" }))
  for (const [release, stored] of storedAs(name))
    it(`the ${name} of ${release} is served, also after it has been written again`, async () => {
      const file = `${run.dir}/${release}-${name}`;
      fs.writeFileSync(file, fs.readFileSync(stored), { mode: 0o600 });
      for (const round of ["first", "second"]) {
        const gateway = await run.gateway(`${config()}push: {snapshot_file: ${file}}\n${more}`);
        const conn = await (await Conn.open(gateway)).join();
        const call = async (type) => (await conn.call(type, { msg: "m" }, { service: "kept" })).push;
        await eventually(async () => (await call("open")).result === "m", `a call in the ${round} start`);
        assert.equal((await call("guarded")).code, "permission_denied");
        const kept = (await ctl(gateway, "--json", "flows", "kept")).json;
        assert.deepEqual(kept.map((row) => row.request_type).sort(), ["guarded", "open", "sticky"]);
        assert.equal(kept.find((row) => row.request_type === "open").version, "1.2.0");
        // A push makes the gateway write its snapshot.
        await svc.run(`{:ok, _} = TestPusher.push(:"${gateway.node}",
          TestPusher.config(:${round}, "1", [TestPusher.fun(:${round}, "echo", :echo, [{"msg", :string}], [])]))`);
        await conn.close();
        await gateway.stop();
        assert.ok(fs.readFileSync(file).includes(round));
      }
    });
