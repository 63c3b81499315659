// An application of Phoenix's generators with organisations, as its guide to scopes adds them, and a login for admins.
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const yaml = require("js-yaml");
const { ROOT } = require("../harness");
const { GuideApp } = require("./guide_app");
const { write } = require("./manual");

const DATABASE = "beamgate_teams";
const PASSWORD = "a rather long password";
// User 1 and admin 1 have the same id.
const MEMBERS = { ada: "red", bob: "blue", cleo: "red", dan: "red", eve: "red", finn: "red", gus: "red" };

const ORGANIZATION = `defmodule Shop.Accounts.Organization do
  use Ecto.Schema
  import Ecto.Query

  schema "organizations" do
    field :slug, :string
    many_to_many :users, Shop.Accounts.User, join_through: "organizations_users"
  end

  def get_by_slug(%{user: %{id: id}}, slug) do
    ids = from m in "organizations_users", where: m.user_id == ^id, select: m.organization_id
    Shop.Repo.one(from o in __MODULE__, where: o.slug == ^slug and o.id in subquery(ids))
  end
end
`;
// A membership outlasts its user. The scope looks up the session and then the membership, so a user who is deleted
// between these two queries would otherwise get not_found in place of unauthenticated.
const MIGRATION = `defmodule Shop.Repo.Migrations.CreateOrganizations do
  use Ecto.Migration

  def change do
    create table(:organizations), do: add(:slug, :string)

    create table(:organizations_users, primary_key: false) do
      add :organization_id, references(:organizations)
      add :user_id, :bigint
    end

    alter table(:users), do: add(:banned, :boolean, default: false)
  end
end
`;
const SCOPE = `
config :shop, :scopes,
  organization: [
    module: Shop.Accounts.Scope,
    assign_key: :current_scope,
    access_path: [:organization, :id],
    route_prefix: "/organizations/:org",
    route_access_path: [:organization, :slug],
    schema_key: :org_id,
    schema_type: :id,
    schema_table: :organizations,
    test_data_fixture: Shop.AccountsFixtures,
    test_setup_helper: :register_and_log_in_user_with_org
  ]
`;
const MEMBERSHIP = `  defp put_organization(scope, org) do
    case Shop.Accounts.Organization.get_by_slug(scope, org) do
      nil -> {:error, :not_found}
      organization -> %{scope | organization: organization}
    end
  end
`;
const BAN = "with {user, _inserted_at} <- $1, do: if(!user.banned, do: user)";
const BOARD = `  use Beamgate.Service,
    name: "board",
    scope: {Scope, {Shop.Accounts.OrganizationCaller, :scope}},
    scope_args: [org: String.t()]

  @spec follow_projects(%Scope{}) :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def follow_projects(scope) do
    subscribe_projects(scope)
    Stream.concat(["first"], Stream.repeatedly(fn -> receive do: ({_, project} -> project.name) end))
  end

`;
const LIST = `  @spec list_projects(%Scope{}) :: [%Project{}]
  @expose allow: :any_authenticated, fields: [:name]
`;
const PHONE = `defmodule ShopWeb.Phone do
  def connect(_params, info), do: {:ok, Shop.Accounts.Caller.for_session(Base.url_decode64!(info.auth_token))}
end
`;
const SEEDS = `password = [hashed_password: Bcrypt.hash_pwd_salt("${PASSWORD}", log_rounds: 4)]
login = &([email: "#{&1}@example.com", confirmed_at: DateTime.utc_now(:second)] ++ password)
members = [${Object.entries(MEMBERS).map(([name, team]) => `${name}: "${team}"`).join(", ")}]
users = for {name, team} <- members, do: {team, Shop.Repo.insert!(struct!(Shop.Accounts.User, login.(name)))}

for {slug, users} <- Enum.group_by(users, &elem(&1, 0), &elem(&1, 1)),
    do: Shop.Repo.insert!(%Shop.Accounts.Organization{slug: slug, users: users})

Shop.Repo.insert!(struct!(Shop.Backoffice.Admin, login.(:root)))
`;

class TeamsApp extends GuideApp {
  async generate() {
    await this.succeeds("mix phx.new shop --no-install --no-assets --no-version-check", {}, this.run.dir);
    fs.mkdirSync(this.dir, { recursive: true });
    for (const name of fs.readdirSync(this.dir))
      if (!["_build", "deps"].includes(name)) fs.rmSync(path.join(this.dir, name), { recursive: true });
    fs.cpSync(path.join(this.run.dir, "shop"), this.dir, { recursive: true });
    // Without this import, phx.gen.auth asks whether it should go on.
    write(this.dir, "assets/js/app.js", 'import "phoenix_html";\n');
    this.edit("config/dev.exs", "shop_dev", DATABASE);
    this.edit("config/dev.exs", "  hostname:", '  port: String.to_integer(System.get_env("PGPORT", "5432")),\n$&');
    this.edit("config/dev.exs", /ip: \{[^}]*\}/, "ip: {127, 0, 0, 1}");
    await this.getDeps();
    await this.succeeds("mix phx.gen.auth Accounts User users --live");
    await this.getDeps();
    this.addOrganizations();
    await this.succeeds("mix phx.gen.context Projects Project projects name:string --scope organization");
    // It asks whether a second scope is meant.
    const admins = "mix phx.gen.auth Backoffice Admin admins --no-live --assign-key current_admin_scope";
    await this.succeeds(`sh -c 'echo y | ${admins}'`);
    // It does not know its dependency again if that has a path.
    if (process.env.DEPS_DIR) this.edit("mix.exs", /.*:bcrypt_elixir, "~>.*\n/, "");
    this.edit("lib/shop_web/components/layouts.ex", "  attr :flash", "  attr :current_admin_scope, :map\n$&");
    await this.succeeds("mix phx.gen.context Audit Entry entries note:string --scope admin");
    write(this.dir, "priv/repo/seeds.exs", SEEDS);
  }

  addOrganizations() {
    const [users] = fs.readdirSync(path.join(this.dir, "priv/repo/migrations")).filter((name) => /^\d/.test(name));
    // The users' migration moves back, so that this one comes before all that the generators will write.
    const migration = (name) => path.join(this.dir, "priv/repo/migrations", name);
    fs.renameSync(migration(users), migration(users.replace(/^\d+/, "1")));
    fs.writeFileSync(migration("2_create_organizations.exs"), MIGRATION);
    write(this.dir, "lib/shop/accounts/organization.ex", ORGANIZATION);
    this.edit("lib/shop/accounts/scope.ex", "user: nil", "$&, organization: nil");
    this.edit("lib/shop/accounts/user.ex", /field :email.*/, "$&\n    field :banned, :boolean, default: false");
    this.edit("config/config.exs", "import Config\n", `$&${SCOPE}`);
  }

  // Runs beamgate's generator for each login, and fills in what it leaves to the developer.
  async expose() {
    this.edit("mix.exs", "{:bandit,", `{:beamgate, path: "${ROOT}"},\n$&`);
    await this.succeeds("mix beamgate.gen.api Projects.Project");
    await this.succeeds("mix beamgate.gen.api Audit.Entry");
    this.edit("lib/shop/accounts/organization_caller.ex", / {2}defp put_organization[^]*?\n {2}end\n/, MEMBERSHIP);
    this.edit("lib/shop/accounts/caller.ex", /with \{user, _inserted_at\} <- (.*), do: user/, BAN);
    this.edit("lib/shop/projects.ex", '  @doc """', `${BOARD}$&`);
    this.edit("lib/shop/projects.ex", "  def list_projects", `${LIST}$&`);
    write(this.dir, "lib/shop_web/phone.ex", PHONE);
    this.addBoardAndPhones();
  }

  addBoardAndPhones() {
    const name = path.join(this.dir, "rel/beamgate.yml"), file = yaml.load(fs.readFileSync(name, "utf8"));
    const [{ nodes }] = file.services, [{ channels }] = file.sockets;
    channels[0].functions.push("board/*");
    const auth = [{ type: "remote", module: "ShopWeb.Phone", function: "connect", nodes, cache_ms: 600000 }];
    file.sockets.push({ path: "/phone", auth, channels });
    const more = { http_api: { path: "/api", socket: "/phone" }, requests: { scope_check_interval_ms: 500 } };
    fs.writeFileSync(name, yaml.dump({ ...file, ...more }, { noRefs: true }));
  }

  sql(statement) {
    const target = `postgresql://postgres:postgres@localhost/${DATABASE}`;
    return execFileSync("psql", ["-XAtq", "-c", statement, target], { encoding: "utf8" }).trim();
  }
}

module.exports = { PASSWORD, TeamsApp };
