# The stand-in with Sessions.Socket at /session. sessions.exs offers the same on the real Phoenix.
Code.require_file("standin.exs", __DIR__)
StandIn.load([Path.join(__DIR__, "session_socket.exs")])

options = [connect_info: [session: []], check_origin: ["//shop.test"]]
:persistent_term.put(:more_sockets, [{"/session", Sessions.Socket, websocket: options, longpoll: options}])
