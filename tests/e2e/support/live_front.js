// The front end of live_phoenix.test.js: the manual's files and those of data/live_shop, served by Vite to Chromium.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { ROOT, eventually, freePort } = require("../harness");
const { launchBrowser } = require("./browser");
const install = require("./clients/install");
const { GUIDE, PAGE, WAIT_MS, fixture } = require("./live_shop");
const { block, fill, output, start, write } = require("./manual");

const TYPED_PACKAGES = ["phoenix", "react", "react-dom"].flatMap((name) => [name, `@types/${name}`]);
const TANSTACK = ["react", "vue"].map((name) => `@tanstack/${name}-query@${process.env.TANSTACK_VERSION ?? "latest"}`);
const ENTRIES = { React: "main.tsx", Vue: "vue/main.ts", lists: "lists.ts" };
const TYPE_CHECK = "--strict --noEmit --skipLibCheck --target es2022 --module preserve --jsx react-jsx";

// Resolves with their folder, or with nothing after it has skipped the test.
const installPackages = (t) => install.npm(t, "spa", ["vite", "vue@3", ...TANSTACK, ...TYPED_PACKAGES]);

function sourceFiles(port, client) {
  const [api, rename] = [block(GUIDE, "ts", "// api.ts"), block(PAGE, "ts", "// rename.ts")];
  const components = ["posts.tsx", "feed.tsx", "upload.tsx"];
  const forVue = { "react-query": "vue-query" };
  const copied = ["main.tsx", "live-query.ts", "rendered.tsx", "server.tsx", "texts.ts"];
  const html = (entry) => `<main></main><script type="module" src="/${entry}"></script>`;
  return {
    ...Object.fromEntries(copied.map((name) => [name, fixture(name)])),
    ...Object.fromEntries(Object.entries(ENTRIES).map(([name, entry]) => [`${name}.html`, html(entry)])),
    "package.json": '{"type": "module"}',
    "tsconfig.json": '{"compilerOptions": {"jsx": "react-jsx"}}',
    "vite.config.js": fill(block(GUIDE, "js"), { "localhost:4000": `127.0.0.1:${port}` }),
    "beamgate.ts": client,
    "api.ts": api,
    "rename.ts": rename,
    ...Object.fromEntries(components.map((name) => [name, block(GUIDE, "tsx", `// ${name}`)])),
    "lists.ts": fixture("lists.ts") + block(PAGE, "ts", "front.join") + block(PAGE, "ts", "followArchive"),
    "vue/main.ts": fixture("vue.ts"),
    "vue/api.ts": fill(api, { ...forVue, "./beamgate": "../beamgate" }),
    "vue/rename.ts": fill(rename, forVue),
  };
}

// A tab of the browser. It keeps the frames that it has sent and received, and each text that it has shown.
class FrontPage {
  sent = [];
  received = [];
  errors = [];

  constructor(page) {
    this.page = page;
    page.on("pageerror", (error) => this.errors.push(error.message));
    page.on("console", (message) => /\bhydration\b/i.test(message.text()) && this.errors.push(message.text()));
    page.on("websocket", (socket) => {
      socket.on("framesent", ({ payload }) => this.sent.push(payload));
      socket.on("framereceived", ({ payload }) => this.received.push(payload));
    });
  }

  async load(url) {
    await this.page.goto(url, { timeout: WAIT_MS });
    await this.page.evaluate(async () => {
      const { document, MutationObserver } = globalThis;
      const main = document.querySelector("main");
      const shown = (globalThis.shown = []);
      const remember = () => main.textContent !== shown.at(-1) && shown.push(main.textContent);
      new MutationObserver(remember).observe(main, { subtree: true, childList: true, characterData: true });
      await globalThis.started;
    });
  }

  // Calls a function that the page has put on its window.
  run(name, ...args) {
    return this.page.evaluate(([name, args]) => globalThis[name](...args), [name, args]);
  }

  returnToTab() {
    return this.page.dispatchEvent("main", "visibilitychange");
  }

  shown() {
    return this.page.evaluate(() => globalThis.shown);
  }

  async says(expected, ms) {
    const text = () => this.page.textContent("main");
    await eventually(async () => (await text()) === expected, expected, ms).catch(async () => {
      assert.equal(await text(), expected, `${await text()} is not ${expected}. ${this.errors}`);
    });
  }

  calls() {
    return this.sent.filter((frame) => frame.includes('"request_type"')).length;
  }
}

class Front {
  // Resolves with nothing after it has skipped the test.
  static async start(t, { run, port, source }) {
    const modules = await installPackages(t);
    if (!modules) return undefined;
    const front = Object.assign(new Front(), { run, cwd: `${run.dir}/front` });
    for (const [name, text] of Object.entries(sourceFiles(port, source))) write(front.cwd, name, text);
    fs.symlinkSync(modules, `${front.cwd}/node_modules`);
    await front.succeeds(`${ROOT}/node_modules/.bin/tsc ${TYPE_CHECK} server.tsx ${Object.values(ENTRIES).join(" ")}`);
    front.port = await freePort();
    const line = `node_modules/.bin/vite --host 127.0.0.1 --port ${front.port} --strictPort`;
    front.vite = start(run, line, { cwd: front.cwd });
    await front.vite.waitLine(/Local/, WAIT_MS);
    front.browser = await launchBrowser();
    return front;
  }

  succeeds(line) {
    return output(start(this.run, line, { cwd: this.cwd }), WAIT_MS);
  }

  // Opens a page of ENTRIES, with cookies of its own, until the test's end.
  async open(t, name) {
    const tab = new FrontPage(await this.browser.newPage());
    t.after(() => tab.page.close());
    await tab.load(`http://127.0.0.1:${this.port}/${name}.html`);
    return tab;
  }

  // Resolves with the exports of server.tsx, in this process.
  async server() {
    this.serverBuild ??= this.succeeds("node_modules/.bin/vite build --ssr server.tsx --outDir server");
    await this.serverBuild;
    return import(`${this.cwd}/server/server.js`);
  }

  // Resolves with the minified bundle of a page that uses these exports of this client.
  async bundle(client, names) {
    write(this.cwd, "bundle/client.ts", client);
    write(this.cwd, "bundle/main.ts", `import { ${names} } from "./client"; console.log(${names});`);
    write(this.cwd, "bundle/index.html", '<script type="module" src="/main.ts"></script>');
    await this.succeeds("node_modules/.bin/vite build bundle");
    const assets = `${this.cwd}/bundle/dist/assets`;
    return fs.readFileSync(`${assets}/${fs.readdirSync(assets)[0]}`, "utf8");
  }

  async stop() {
    await this.browser.close();
    await this.vite.kill("SIGTERM");
  }
}

module.exports = { Front, TYPE_CHECK, installPackages };
