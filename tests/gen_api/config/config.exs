import Config

config :phoenix, :json_library, Compatibility.JSON
config :logger, level: :error
