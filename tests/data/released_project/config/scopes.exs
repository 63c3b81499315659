import Config

config :shop, :scopes,
  user: [schema_key: :user_id, test_data_fixture: Shop.AccountsFixtures],
  organization: [
    module: Shop.Accounts.Scope,
    access_path: [:organization, :id],
    route_prefix: "/organizations/:org",
    route_access_path: [:organization, :slug],
    schema_key: :org_id,
    schema_type: :id
  ]
