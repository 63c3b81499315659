%% Starts a collector for hosted_load.c, and tells the gateway's process how that went.
-module(beamgate_start).

-export([collector/3]).
-scripts([collector/3]).

-spec collector(pid(), Loaded :: {ok | error, term()}, MaxFrameBytes :: pos_integer()) -> tuple().
collector(Gateway, Loaded, MaxFrameBytes) ->
    Gateway ! case Loaded of
                  {ok, Module} ->
                      try {beamgate_started, Module, Module:start(Gateway, #{max_frame_bytes => MaxFrameBytes})}
                      catch _:Reason -> {beamgate_failed, Reason}
                      end;
                  {error, {missing, 'Elixir.Phoenix.Endpoint'}} -> {beamgate_failed, no_phoenix};
                  {error, Reason} -> {beamgate_failed, Reason}
              end.
