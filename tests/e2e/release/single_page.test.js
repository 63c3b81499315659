// Follows the guides from `mix phx.new` to a release with the front end of docs/single-page.md, which has a form and an
// upload, and with the image of docs/files.md. Nothing edits the gateway's file. Each case needs the earlier ones.
// @needs make phoenix
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, freePort } = require("../harness");
const { launchBrowser } = require("../support/browser");
const { withoutRuntime } = require("../support/generator_steps");
const { DATABASE, GuideApp, STEP_MS, command, skipReason } = require("../support/guide_app");
const { TYPE_CHECK, installPackages } = require("../support/live_front");
const { block, fill, read, write } = require("../support/manual");

const GUIDE = "single-page.md";
const PASSWORD = "a rather long password";
const WAIT_MS = 120000;
const PIXEL = Buffer.from("R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7", "base64");

const SEEDS = `for name <- ~w(ada bob) do
  hash = Bcrypt.hash_pwd_salt("${PASSWORD}")
  Shop.Repo.insert!(%Shop.Accounts.User{email: "#{name}@example.com", hashed_password: hash})
end`;

// A post stands for a ticket, and has one attachment.
const support = (folder) => `defmodule Shop.Attachment, do: defstruct([:id, :path, :content_type])

defmodule Shop.Support do
  def get_ticket!(scope, id), do: Shop.Blog.get_post!(scope, id)

  def attach(ticket, file) do
    attachment = %Shop.Attachment{id: ticket.id, path: "${folder}/#{ticket.id}", content_type: file.content_type}
    File.cp!(file.path, attachment.path)
    :persistent_term.put({__MODULE__, ticket.id}, attachment)
    {:ok, attachment}
  end

  def get_attachment!(scope, id), do: :persistent_term.get({__MODULE__, get_ticket!(scope, id).id})
end

defmodule ShopWeb.TicketAPI do
  alias Shop.{Attachment, Support}
  alias Shop.Accounts.{Caller, Scope}
  use Beamgate.Service, name: "tickets", scope: {Scope, {Caller, :scope}}

${block("files.md", "elixir", "def attach").split("\n\n")[0]}
end
`;

const MAIN = `import { QueryClientProvider } from "@tanstack/react-query";
import { createRoot } from "react-dom/client";
import { api, connect, logIn, queries } from "./api";
import { Posts } from "./posts";
import { Upload } from "./upload";

Object.assign(window, { api, logIn, started: connect() });
const page = <QueryClientProvider client={queries}><Posts /><Upload /></QueryClientProvider>;
createRoot(document.querySelector("main")!).render(page);
`;

// F-8101, F-8102: the title may be null, and a timestamp may not.
const RECORDS = `import type { Post } from "./api";
export const created = (post: Post): string => post.inserted_at;
// @ts-expect-error
export const title = (post: Post): string => post.title;
`;
let run, app, modules, port, browser, ada, installed;

const inline = (start, page = GUIDE) => RegExp(`\`(${start}.*?)\``).exec(read(page))[1];
const gatewayFile = () => fs.readFileSync(`${app.dir}/rel/beamgate.yml`, "utf8");
const laterCase = (name, body) => it(name, (t) => (modules ? body() : t.skip("needs the packages of the first case")));

async function openAs(name) {
  const page = await browser.newPage({ baseURL: `http://localhost:${port}` });
  page.setDefaultTimeout(WAIT_MS);
  await page.goto("/app/posts/7");
  await page.evaluate("started");
  await assert.rejects(page.evaluate(`logIn("${name}@example.com", "a wrong password")`), /login has failed/);
  await page.evaluate(`logIn("${name}@example.com", "${PASSWORD}")`);
  return page;
}

function writeServer() {
  const guide = ["CsrfController", "FeedAPI", "AppController"].map((text) => block(GUIDE, "elixir", text));
  const files = [support(run.dir), block("files.md", "elixir", "AttachmentController")];
  write(app.dir, "lib/guides.ex", [...guide, ...files].join("\n"));
  const router = "lib/shop_web/router.ex";
  app.edit(router, 'get "/", ', `${inline('get "/csrf')}\n${inline('get "/app')}\n$&`);
  app.edit(router, ":require_authenticated_user]\n", `$&${inline('get "/attachments', "files.md")}\n`);
  app.edit("lib/shop_web.ex", "~w(assets ", "$&app ");
  app.edit("mix.exs", /defp aliases do\s+\[\n/, `$&"assets.deploy": [${inline('"cmd')}, "phx.digest"],\n`);
}

function writeFrontEnd() {
  const folder = `${app.dir}/frontend`;
  write(folder, "package.json", '{"type": "module"}');
  write(folder, "tsconfig.json", '{"compilerOptions": {"jsx": "react-jsx"}}');
  write(folder, "index.html", '<main></main><script type="module" src="/main.tsx"></script>');
  write(folder, "vite.config.js", block(GUIDE, "js"));
  write(folder, "main.tsx", MAIN);
  write(folder, "api.ts", block(GUIDE, "ts", "// api.ts"));
  for (const name of ["posts.tsx", "upload.tsx"]) write(folder, name, block(GUIDE, "tsx", `// ${name}`));
  fs.symlinkSync(modules, `${folder}/node_modules`);
}

describe("a single-page application in production", { skip: skipReason() }, () => {
  before(async () => {
    run = await Run.start();
    app = new GuideApp(run);
    port = await freePort();
  });
  after(async () => {
    await browser?.close();
    await run?.stop();
  });

  it("gets the types of three modules, and of a record", async (t) => {
    modules = await installPackages(t);
    if (!modules) return;
    await app.generate();
    app.edit("mix.exs", "{:bandit,", `{:beamgate, path: "${ROOT}"},\n      $&`);
    await app.succeeds(command("gen.api"));
    installed = gatewayFile();
    withoutRuntime(app.dir);
    writeServer();
    writeFrontEnd();
    write(app.dir, "assets/js/records.ts", RECORDS);
    const types = "beamgate.types --output assets/js/beamgate.ts --output frontend/beamgate.ts";
    await app.succeeds(`mix do compile --warnings-as-errors + ${types}`);
    await app.succeeds(`mix run ${write(run.dir, "seeds.exs", SEEDS)}`);
    const tsc = `${ROOT}/node_modules/.bin/tsc ${TYPE_CHECK} --types phoenix`;
    await app.succeeds(`${tsc} frontend/main.tsx assets/js/records.ts`);
  });

  laterCase("is built into a release, which serves it at any of its paths", async () => {
    const trial = fill(inline("url: \\[host: host, port: 4000", "phoenix-api.md"), { 4000: port });
    app.edit("config/runtime.exs", /^ +url: \[host: host.*\]/m, trial);
    fs.rmSync(`${app.dir}/_build/prod/rel`, { recursive: true, force: true });
    for (const text of ["phx.gen.release", "prod mix compile", "assets.deploy"]) await app.succeeds(command(text));
    assert.doesNotMatch(await app.succeeds(command("mix release")), /warning/);
    assert.equal(gatewayFile(), installed);
    const DATABASE_URL = `ecto://postgres:postgres@localhost/${DATABASE}_dev`;
    const env = { DATABASE_URL, SECRET_KEY_BASE: "s".repeat(64), PHX_HOST: "localhost", PORT: port };
    const server = app.start(command("bin/server"), env, `${app.dir}/_build/prod/rel/shop`);
    await server.waitLine(/the port is open/, STEP_MS);
    browser = await launchBrowser();
    ada = await openAs("ada");
  });

  laterCase("saves a form and takes an upload", async () => {
    await ada.click("button");
    await ada.getByText("can't be blank").waitFor();
    await ada.fill("[name=title]", "Typed");
    await ada.click("button");
    await ada.locator("li", { hasText: "Typed" }).waitFor();
    const buffer = Buffer.from(`Uploaded${" ".repeat(1_000_000)}\n`);
    await ada.setInputFiles("[type=file]", { name: "titles.txt", mimeType: "text/plain", buffer });
    await ada.locator("li", { hasText: "Uploaded" }).waitFor();
  });

  laterCase("shows a stored file in an <img>, only to its owner and never as a page", async () => {
    const attach = (id, bytes, type) =>
      ada.evaluate(`api.call("tickets/attach", {
        id: ${id}, file: new File([new Uint8Array([${[...bytes]}])], "a", { type: "${type}" }) })`);
    const widthIn = (page, src) =>
      page.evaluate(`(async (image) => (await image.decode().catch(() => {}), image.naturalWidth))(
        Object.assign(new Image(), { src: "${src}" }))`);
    const [, src] = /<img src="(.*?)"/.exec(read("files.md"));
    await attach(1, PIXEL, "image/gif");
    assert.equal(await widthIn(ada, src), 1);
    assert.equal(await widthIn(await openAs("bob"), src), 0);
    await attach(2, Buffer.from("<svg onload=alert(1) />"), "image/svg+xml");
    const type = await ada.evaluate('fetch("/attachments/2").then(({ headers }) => headers.get("content-type"))');
    assert.equal(type, "application/octet-stream");
  });
});
