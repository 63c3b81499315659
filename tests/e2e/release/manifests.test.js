// Docker Compose and a real kube-apiserver validate the examples of rel/, in a network that the test makes.
// @containers
// @unsanitized it starts no gateway
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Child, ROOT, eventually, sleep } = require("../harness");
const { fill, write } = require("../support/manual");
const { Platform, enterNamespaces } = require("../support/platform");

// Returns the reason for a skip.
function getTools() {
  const { status, stderr } = spawnSync("sh", ["tests/containers/tools.sh"], { cwd: ROOT, encoding: "utf8" });
  return status !== 0 && `needs micromamba and conda-forge: ${stderr.trim().split("\n").at(-1)}`;
}

const skip = getTools() || enterNamespaces();
const example = (name) => fs.readFileSync(path.join(ROOT, "rel", name), "utf8");
let platform, env;

// Returns the output, or throws with the tool's complaint.
const tool = (name, args, input) => execFileSync(name, args, { env, input, encoding: "utf8", stdio: "pipe" });

// Returns a function that runs kubectl there.
async function startKubernetes({ run }) {
  const token = crypto.randomBytes(16).toString("hex");
  const { privateKey } = crypto.generateKeyPairSync("rsa", { modulusLength: 2048 });
  const key = write(run.dir, "accounts.pem", privateKey.export({ type: "pkcs1", format: "pem" }));
  const etcd = "http://127.0.0.1:2379";
  const start = (name, args) => run.add(new Child(name, name, args, { env, cwd: run.dir }));
  start("etcd", [`--listen-client-urls=${etcd}`, `--advertise-client-urls=${etcd}`]);
  const server = start("kube-apiserver", [
    `--etcd-servers=${etcd}`, `--cert-dir=${run.dir}`, "--bind-address=127.0.0.1", "--advertise-address=10.77.0.1",
    `--token-auth-file=${write(run.dir, "tokens.csv", `${token},admin,1,system:masters\n`)}`,
    `--service-account-key-file=${key}`, `--service-account-signing-key-file=${key}`,
    "--service-account-issuer=https://issuer.test", "--service-cluster-ip-range=10.96.0.0/24",
  ]);
  await server.waitLine(/Serving securely/, 120000);
  const access = [
    "--server=https://127.0.0.1:6443", `--certificate-authority=${run.dir}/apiserver.crt`, `--token=${token}`,
  ];
  const kubectl = (args, input) => tool("kubectl", [...access, "--warnings-as-errors", ...args], input);
  const isReady = () => kubectl(["get", "--raw=/readyz"]) && kubectl(["get", "namespace", "default"]);
  await eventually(() => sleep(500).then(isReady), "the server is ready");
  return kubectl;
}

describe("the files of the examples", { skip }, () => {
  before(async () => {
    platform = await Platform.start();
    const PATH = `${ROOT}/build/containers/tools/bin:${process.env.PATH}`;
    env = { PATH, HOME: platform.run.dir, RELEASE_COOKIE: "cookie", SECRET_KEY_BASE: "secret" };
  });
  after(() => platform?.stop());

  it("pass Docker Compose, which refuses a misspelt key", () => {
    const check = (text) => tool("docker-compose", ["-f", "-", "--profile=functions", "config", "--format=json"], text);
    const { services } = JSON.parse(check(example("compose.yml")));
    assert.deepEqual(Object.values(services).map(({ restart }) => restart), Array(3).fill("unless-stopped"));
    assert.equal(services.beamgate.environment.RELEASE_COOKIE, "cookie");
    assert.throws(() => check(fill(example("compose.yml"), { "healthcheck:": "healthchek:" })), /healthchek/);
  });

  it("pass kube-apiserver under the profile restricted, which refuses a misspelt field and root", async () => {
    const kubectl = await startKubernetes(platform);
    kubectl(["create", "deployment", "myapp", "--image=myapp"]);
    const patch = ["patch", "deployment", "myapp", `--patch-file=${ROOT}/rel/kubernetes-app.yml`, "--output=json"];
    assert.ok(JSON.parse(kubectl(patch)).spec.template.spec.containers[0].readinessProbe);

    kubectl(["label", "namespace", "default", "pod-security.kubernetes.io/warn=restricted"]);
    const apply = (changes) =>
      kubectl(["apply", "--validate=strict", "-f", "-"], fill(example("kubernetes.yml"), changes));
    assert.equal(apply({}).match(/ created$/gm).length, 4);
    const { spec } = JSON.parse(kubectl(["get", "deployment", "beamgate", "--output=json"]));
    assert.ok(spec.template.spec.containers[0].resources.requests.memory);
    assert.throws(() => apply({ "minReadySeconds:": "minReadySecond:" }), /unknown field/);
    assert.throws(() => apply({ "runAsNonRoot: true": "runAsNonRoot: false" }), /PodSecurity/);
  });
});
