// Adds the examples of docs/files.md, and the API tokens of docs/authentication.md, to the guide's application.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const yaml = require("js-yaml");
const { ROOT } = require("../harness");
const { digestOf } = require("./helpdesk");
const { block, write } = require("./manual");

const SERVICE = `defmodule Shop.Attachment, do: defstruct([:id])

# An attachment's id is the digest of its file.
defmodule Shop.Support do
  def get_ticket!(_scope, id), do: id
  def list_tickets(_scope), do: for(id <- 1..2, do: %{id: id, status: :open})

  def attach(_ticket, file),
    do: {:ok, %Shop.Attachment{id: Base.encode16(:erlang.md5(File.read!(file.path)), case: :lower)}}
end

defmodule ShopWeb.TicketAPI do
  alias Shop.{Attachment, Support}
  alias Shop.Accounts.{Caller, Scope}
  use Beamgate.Service, name: "tickets", scope: {Scope, {Caller, :scope}}

${block("files.md", "elixir", "download_url")}
  @spec new_token(%Scope{}) :: String.t()
  @expose allow: :any_authenticated
  def new_token(scope), do: Shop.Accounts.create_user_api_token(scope.user)
end
`;

// These stand for the functions that Phoenix's guide has its readers write.
const TOKENS = `  def create_user_api_token(user) do
    {token, stored} = UserToken.build_email_token(user, "api-token")
    Repo.insert!(stored)
    token
  end

  def fetch_user_by_api_token(token) do
    with {:ok, bytes} <- Base.url_decode64(token, padding: false),
         %UserToken{} = stored <- Repo.get_by(UserToken, token: :crypto.hash(:sha256, bytes), context: "api-token") do
      {:ok, get_user!(stored.user_id)}
    else
      _ -> :error
    end
  end

`;

const PAGE = `import { api } from "./api";

async function send(file: File, signal: AbortSignal, show: (share: number) => void) {
  const id = 1;
${block("files.md", "ts")}}

Object.assign(window, { api, send });
`;

const TEST = `  test "the manual's files, and a role by as/1" do
    import Phoenix.ConnTest, only: [build_conn: 0, response: 2]
    get = &Phoenix.ConnTest.dispatch(&1, ShopWeb.Endpoint, :get, &2)
    {ticket, ada} = {%{id: 1}, Shop.AccountsFixtures.user_fixture()}
    agent = Shop.AccountsFixtures.user_fixture(email: "agent@example.com")
${block("files.md", "elixir", "build_conn").replace("get(", "get.(")}
    assert {:ok, _} = call("tickets", "export", %{}, as(Shop.Accounts.Scope.for_user(agent)))
    customer = as(Shop.Accounts.Scope.for_user(ada))
    assert {:error, %{code: "permission_denied"}} = call("tickets", "export", %{}, customer)
  end

`;

function changeConfig(app, change) {
  const file = yaml.load(fs.readFileSync(`${app.dir}/rel/beamgate.yml`, "utf8"));
  write(app.dir, "rel/beamgate.yml", yaml.dump(change(file)));
}

// Users whose address begins with "agent" get that role. A second call changes nothing more.
function addTickets(app) {
  write(app.dir, "lib/shop_web/api/ticket_api.ex", SERVICE);
  write(app.dir, "assets/js/tickets.ts", PAGE);
  if (fs.existsSync(`${app.dir}/test/fixtures/a.pdf`)) return;
  write(app.dir, "test/fixtures/a.pdf", "%PDF");
  const [connect, find] = block("authentication.md", "elixir", "fetch_user_by_api_token").split("\n\n");
  const caller = "lib/shop/accounts/caller.ex";
  app.edit(caller, /defp roles_of.*/, 'defp roles_of(user), do: if(user.email =~ ~r/^agent/, do: ["agent"], else: [])');
  app.edit(caller, "  defp find_user(nil), do: nil\n", `${connect}\n\n$&\n${find}`);
  app.edit("lib/shop/accounts.ex", "  ## Session\n", `${TOKENS}$&`);
  app.edit("assets/js/app.js", /$/, 'import "./tickets"\n');
  app.edit("test/shop_web/api/post_api_test.exs", "  defp as(", `${TEST}$&`);
  const withAllFunctions = (socket) => ({ ...socket, channels: [{ functions: ["*/*"], ...socket.channels[0] }] });
  const more = yaml.load(block("authentication.md", "yaml", "token_socket"));
  changeConfig(app, (file) => ({
    ...file,
    ...more,
    sockets: [...file.sockets.map(withAllFunctions), ...more.sockets],
  }));
}

const checkTickets = (app) =>
  app.succeeds(
    `${ROOT}/node_modules/.bin/tsc --strict --noEmit --skipLibCheck --target es2022 --module preserve ` +
      "--types phoenix assets/js/tickets.ts",
  );

// Runs the manual's two lines in an agent's page, over a slow network: first aborted, and then to their end.
async function sendAndSave(page) {
  const network = await page.context().newCDPSession(page);
  const slow = { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput: 2e6 };
  await network.send("Network.emulateNetworkConditions", slow);
  const send = (aborts) =>
    page.evaluate(`(async () => {
      const [shares, stop] = [[], new AbortController()];
      const show = (share) => shares.push(share) && ${aborts} && stop.abort();
      const error = await send(new File([new Uint8Array(4e6)], "a.bin"), stop.signal, show).catch((error) => error);
      return { shares, code: error?.code, outcome: error?.outcome };
    })()`);
  const aborted = await send(true);
  assert.deepEqual([aborted.code, aborted.outcome, aborted.shares[0] < 1], ["canceled", "not_run", true]);
  const [download, { shares }] = await Promise.all([page.waitForEvent("download"), send(false)]);
  assert.deepEqual([shares[0] < 1, shares.at(-1)], [true, 1]);
  assert.equal(download.suggestedFilename(), "tickets.csv");
  assert.equal(fs.readFileSync(await download.path(), "utf8"), "1,open\n2,open\n");
  const json = 'api.call("tickets/attach", { id: 1, file: new File(["{"], "a.json", { type: "application/json" }) })';
  assert.deepEqual(await page.evaluate(json), { id: digestOf("{") });
}

// A script with an API token has its user's scope and roles, and uploads by the manual's three steps.
async function callAsScript(port, token) {
  const call = async (name, args, bearer = token) => {
    const headers = { "content-type": "application/json", authorization: `Bearer ${bearer}` };
    const init = { method: "POST", headers, body: JSON.stringify(args) };
    return (await fetch(`http://localhost:${port}/rpc/${name}`, init)).json();
  };
  assert.equal((await call("posts/list", {}, "wrong")).code, "unauthenticated");
  assert.equal(await (await fetch(await call("tickets/export", {}))).text(), "1,open\n2,open\n");
  const file = { name: "a.txt", type: "text/plain", size: 3 };
  const { details } = await call("tickets/attach", { id: 1, file });
  const receipt = await (await fetch(details.upload_url, { method: "PUT", body: "abc" })).text();
  assert.deepEqual(await call("tickets/attach", { id: 1, file: { ...file, receipt } }), { id: digestOf("abc") });
  const { issues } = await call("posts/create", { attrs: { title: "" } });
  assert.deepEqual(issues[0], { path: "title", code: "required", message: "can't be blank", params: {} });
}

module.exports = { addTickets, callAsScript, checkTickets, sendAndSave };
