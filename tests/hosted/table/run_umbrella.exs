# The runtime.exs of an umbrella with the applications :admin and :shop, for the tests of the choice of endpoints.
#
# ENDPOINTS configures endpoints, each as Name:ip:port:server. The port may be the word PORT.
# ADMIN and SHOP list what each application does at its start. A name starts that endpoint; see Umbrella.step/2.
Code.eval_file("../standin/load.exs", __DIR__)
StandIn.load([Path.join(__DIR__, "run_endpoints.exs")])
for words <- String.split(System.get_env("ENDPOINTS", "")), do: Umbrella.configure(words)
