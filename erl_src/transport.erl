%% One process for each client on the application's node, where its sockets want one (H-066): application code may treat it as
%% the transport of Phoenix, a process of its own node. It passes every message on to the client's process on the gateway, watches
%% the channels, and ends with the client. The gateway has the node compile this, form by form.
-module(beamgate_transport).
-export([start/1, loop/2]).
start(Client) -> process_flag(trap_exit, true), loop(Client, erlang:monitor(process, Client)).
loop(Client, Monitor) -> receive {'$monitor', Channel} -> erlang:monitor(process, Channel), beamgate_transport:loop(Client, Monitor); {'EXIT', _, _} -> loop(Client, Monitor); {'DOWN', Monitor, _, _, noconnection} -> ok; {'DOWN', Monitor, _, _, Reason} -> exit(Reason); Message -> Client ! Message, loop(Client, Monitor) after 15000 -> erlang:hibernate(beamgate_transport, loop, [Client, Monitor]) end.
