// Starts each separate gateway of the manual and rel/ for the project of starts.js. A gateway gets the command, the
// variables and the file that its platform would give it, but runs on loopback, with free ports and a name of its own.
"use strict";
const fs = require("node:fs");
const yaml = require("js-yaml");
const { BINARY, freePort } = require("../harness");
const { phoenixToken, podCommand } = require("./containers");
const { block, fill, read, start, write } = require("./manual");
const { example, shown } = require("./start_commands");

const SECRET_KEY_BASE = "k".repeat(64);
const TOKEN = phoenixToken(SECRET_KEY_BASE, "user socket");
const FILE = "/etc/beamgate/beamgate.yml";
const [FLY, KUBERNETES, UNIT] = ["fly-separate.toml", "kubernetes.yml", "beamgate.service"].map(example);
const ENTRYPOINT = JSON.parse(/^ENTRYPOINT (.*)/m.exec(read("../Dockerfile"))[1]);
const COMPOSE = yaml.load(example("compose.yml")).services.beamgate;
// Opens a port, and passes it on as systemd does.
const ACTIVATE = `perl -MIO::Socket::INET -e '$^F = 3;
  $held = IO::Socket::INET->new(LocalAddr => shift, Listen => 128, ReuseAddr => 1) or die;
  @ENV{LISTEN_FDS, LISTEN_PID} = (1, $$); exec @ARGV'`;
// Flags name each service, and offer no HTTP API.
const NOTES = "--service notes=GrownWeb.Notes.get_config";
const BY_FLAGS = { socket: "/socket", api: null, hasPages: false, hasUsers: true };

const quoted = (words) => words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");
const ownFile = (project, nodes) =>
  fill(fs.readFileSync(`${project.release}/beamgate.yml`, "utf8"), { '"${BEAMGATE_NODE}"': nodes });

// Returns the file that an example's comment describes.
const describedIn = (text, project) => text.match(/(?<=^ *# {3})\w+: .*\n/gm).join("") + ownFile(project, '"myapp*@*"');

// Returns the file of phoenix.md, with the project's entries and with each secret in a file.
function machineFile(project) {
  const own = ownFile(project, "myapp@10.0.0.5");
  const [option, secret] = /secret: (\w+)/.exec(own);
  const page = fill(block("phoenix.md", "yaml", "cookie_file"), {
    ", myapp@10.0.0.6": "",
    "/etc/beamgate/cookie": project.run.cookieFile,
    "/etc/beamgate/fullchain.pem": project.leaf.crt,
    "/etc/beamgate/privkey.pem": project.leaf.key,
  });
  return page + fill(own, { [option]: `secret_file: ${write(project.run.dir, "secret", secret)}` });
}

const onMachine = (line) => (project) => ({ line, file: machineFile(project), door: { ca: project.authority.pem } });

function inPod(project) {
  const [pod] = yaml.loadAll(KUBERNETES).find(({ kind }) => kind === "Deployment").spec.template.spec.containers;
  const args = yaml.load(/^ *# args: (.*)/m.exec(KUBERNETES)[1]);
  const { command, env } = podCommand({ ...pod, args }, { ipv4: "127.0.0.1" }, project.run.cookie);
  const file = describedIn(KUBERNETES, project);
  return { line: quoted(command), env: { ...env, DNS_CLUSTER_QUERY: "localhost" }, file };
}

// Returns a way whose variables are these, and those that each example asks for.
function withCookie(project, way) {
  return { ...way, env: { RELEASE_COOKIE: project.run.cookie, DNS_CLUSTER_QUERY: "localhost", ...way.env } };
}

const EXEC_START = /^ExecStart=(.*)/m.exec(UNIT)[1];
const LISTEN_STREAM = /^ListenStream=(.*)/m.exec(example("beamgate.socket"))[1];
const BY_HAND = shown("phoenix.md", `beamgate ${FILE}`);
const OF_RELEASE = shown("functions.md", "_build/prod/rel/my_app/bin/beamgate");
const FOR_PAGES = shown("deploy.md", "beamgate --application");
const DOCKER_RUN = shown("install.md", "docker run");

// Each returns its command line and variables, the file that the line names, and what is special about its door.
const GATEWAYS = {
  by_hand: onMachine(BY_HAND),
  systemd: onMachine(EXEC_START),
  systemd_socket: onMachine(`${ACTIVATE} ${LISTEN_STREAM} ${EXEC_START}`),
  kubernetes: inPod,
  fly: (project) =>
    withCookie(project, {
      line: /^# gateway = .* && exec (.*)'"/m.exec(FLY)[1],
      env: { FLY_PRIVATE_IP: "127.0.0.1" },
      file: describedIn(FLY, project),
    }),
  release: (project) =>
    withCookie(project, {
      line: OF_RELEASE,
      env: { POD_IP: "127.0.0.1", SECRET_KEY_BASE },
      file: fill(block("functions.md", "yaml", "POD_IP"), {
        "otp_app: my_app": `otp_app: ${project.isUmbrella ? "[grown, grown_web]" : "grown"}`,
      }),
      door: { socket: "/socket", query: `token=${TOKEN}`, token: TOKEN, api: "/api", hasPages: false },
    }),
  compose: (project) =>
    withCookie(project, {
      line: `${quoted([...ENTRYPOINT, ...COMPOSE.command])} ${NOTES}`,
      env: { SECRET_KEY_BASE },
      door: { ...BY_FLAGS, query: `token=${TOKEN}` },
    }),
  docker_run: (project) =>
    withCookie(project, {
      line: `${quoted(ENTRYPOINT)} ${DOCKER_RUN.split(" beamgate ")[1]} ${NOTES}`,
      door: { ...BY_FLAGS, query: "user_id=ann" },
    }),
  // deploy.md says that these flags serve no functions.
  pages: (project) => withCookie(project, { line: FOR_PAGES, door: { socket: null, api: null } }),
};

async function startGateway(project, name, { line, env = {}, file, door }) {
  const [port, adminPort] = [await freePort(), await freePort()];
  const dir = fs.mkdtempSync(`${project.run.dir}/${name}-`);
  const moved = (text) =>
    project
      .named(text)
      .replace(/0\.0\.0\.0(?!\/)|(?<=")::(?=")/g, "127.0.0.1")
      .replace(/(?<=port[:=] ?|127\.0\.0\.1:)(443|4000|4001|8080)\b/g, port)
      .replace("port: 9568", `port: ${adminPort}`)
      .replace("beamgate@", `${name}@`)
      .replace("/usr/bin/beamgate", BINARY);
  const command = file
    ? moved(line.replace(/[\w/]*\w+\.yml/, write(dir, "beamgate.yml", moved(file))))
    : `${moved(line)} --name ${name}@127.0.0.1 --port ${port} --admin-port ${adminPort}`;
  // The unit and the image both name a folder for the control socket, and their user has no home.
  const variables = { ...env, HOME: "/nonexistent", RUNTIME_DIRECTORY: dir };
  const gateway = Object.assign(start(project.run, command, { cwd: dir, env: variables }), { name });
  return { ...door, port, adminPort, gateway, control: `${dir}/ctl.sock` };
}

// Resolves with a door for each gateway.
const startGateways = (project) =>
  Promise.all(Object.entries(GATEWAYS).map(([name, way]) => startGateway(project, name, way(project))));

module.exports = { startGateways };
