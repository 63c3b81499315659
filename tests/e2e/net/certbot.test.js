// The manual's recipe for certbot, as it is written, against pebble and beside another site's certificate. The gateway
// runs as its own user, and a script stands in for systemctl. Changes to /etc and /var stay in the test's namespace.
// @needs pebble, certbot and root
"use strict";
const assert = require("node:assert/strict");
const { X509Certificate } = require("node:crypto");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { BINARY, Child, httpGet } = require("../harness");
const { block, output } = require("../support/manual");
const { startIsolatedRun, startPebble } = require("../support/pebble");
const { enterNamespaces, shell } = require("../support/platform");
const { lacking } = require("../support/servers");

const skip = lacking("pebble") || lacking("certbot") || (process.getuid() !== 0 && "needs root") || enterNamespaces();

const MACHINE = `for folder in /run /srv /var/log; do mount -t tmpfs -o mode=755 none $folder; done
  mkdir /run/bin /run/upper /run/work
  mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work none /etc
  id beamgate || useradd --system beamgate
  install -d -o beamgate /run/beamgate
  install ${BINARY} /run/bin/beamgate`;
const EMPTY_FOLDERS = `for folder in /etc/beamgate /etc/letsencrypt; do
  mkdir -p $folder; mount -t tmpfs -o mode=755 none $folder; done`;
const SYSTEMCTL = `#!/bin/sh -e
export RUNTIME_DIRECTORY=/run/beamgate BEAMGATE_COOKIE=cookie
[ "$1" != reload ] || exec beamgate ctl reload
[ ! -f /run/pid ] || { kill "$(cat /run/pid)"; rm /run/pid; flock /run/alive true; }
[ "$1" = restart ] || exit 0
(flock 9; exec setpriv --reuid beamgate --regid beamgate --clear-groups --inh-caps +net_bind_service \\
  --ambient-caps +net_bind_service beamgate /etc/beamgate/beamgate.yml) 9>/run/alive >/run/log 2>&1 &
echo $! >/run/pid
until beamgate ctl stats >/dev/null 2>&1; do kill -0 $! || { cat /run/log; exit 1; }; sleep 0.2; done
`;
const REST = `node: {name: beamgate@127.0.0.1}
sockets: [{path: /socket, auth: [{type: none}], channels: [{topic: "api:*"}]}]
`;
let run, pebble;

function sh(script) {
  const env = { ...run.env, PATH: `/run/bin:${run.env.PATH}`, REQUESTS_CA_BUNDLE: pebble.caFile };
  return output(run.add(new Child("sh", "sh", ["-ec", script], { env, cwd: "/" })));
}

const configure = (part) => fs.writeFileSync("/etc/beamgate/beamgate.yml", REST + block("https.md", "yaml", part));

// Returns the serial number of the certificate that clients get, which must be certbot's newest.
async function servedSerial() {
  const { serial } = await pebble.visit("example.com");
  assert.equal(serial, new X509Certificate(fs.readFileSync("/etc/letsencrypt/live/example.com/cert.pem")).serialNumber);
  return serial;
}

describe("the manual's recipe for certbot", { skip }, () => {
  before(async () => {
    run = await startIsolatedRun();
    pebble = await startPebble(run);
    await shell(MACHINE);
    fs.writeFileSync("/run/bin/systemctl", SYSTEMCTL, { mode: 0o755 });
  });
  after(() => run?.stop());

  for (const [start, earlier] of [
    ["on a new machine", "true"],
    ["after another method", "certbot certonly --standalone --key-type rsa -d example.com"],
  ])
    it(`gets and renews only its own certificate ${start}`, async (t) => {
      const answers = "agree-tos = true\nregister-unsafely-without-email = true\nnon-interactive = true\n";
      await shell(EMPTY_FOLDERS);
      fs.writeFileSync("/etc/letsencrypt/cli.ini", `server = ${pebble.url}\n${answers}`);
      t.after(() => sh("systemctl stop beamgate"));
      await sh(earlier);

      configure("port: 80, acme_webroot");
      await sh(block("https.md", "sh", "certbot"));
      configure("443\n  acme_webroot");
      await sh("systemctl restart beamgate");
      const first = await servedSerial();
      assert.equal((await httpGet(80, "/login")).headers.location, "https://example.com/login");

      await sh("certbot certonly --webroot -w /srv/acme -d mail.example.com");
      await sh("certbot renew --force-renewal --no-random-sleep-on-renew");
      assert.notEqual(await servedSerial(), first);
      await sh("cmp /etc/beamgate/privkey.pem /etc/letsencrypt/live/example.com/privkey.pem");
    });
});
