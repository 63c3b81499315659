# Settings of the real PhoenixGenApi gateway in the comparisons.
import Config

config :phoenix, :json_library, Jason
config :logger, level: :error
