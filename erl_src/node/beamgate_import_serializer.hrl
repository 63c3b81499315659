%% This part of beamgate_import.erl finds what a socket's clients speak. A serializer or a JSON library may be a wrapper
%% of any name, so it is given a frame to write (N-3511).

-spec serializer(Path :: binary(), Options :: list(), HasLongPoll :: boolean()) -> [entry()].
serializer(Path, Options, HasLongPoll) ->
    Socket = ["The socket ", quoted(Path)],
    Own = lists:append(find([websocket, serializer], Options)),
    Libraries = [Library || Own =:= [], {ok, Library} <- [application:get_env(phoenix, json_library)]],
    Formats = [format_of(fun() -> frame_by_serializer(Module) end) || {Module, _} <- Own]
        ++ [format_of(fun() -> Library:'encode_to_iodata!'([nil, nil, <<"t">>, <<"e">>, #{}]) end)
            || Library <- Libraries],
    case lists:usort(Formats) of
        [] ->
            [];
        [json] ->
            [{note, [Socket, " has the serializer ", quoted(name(Module)), ", which is not carried over. beamgate "
                     "writes Phoenix's JSON."]} || {Module, _} <- Own, not is_phoenix(Module)];
        [toon] ->
            [{serializer, <<"toon">>}
             | [{note, [Socket, " speaks TOON, with which beamgate has no long polling."]} || HasLongPoll]];
        _ ->
            Writers = lists:join(", ", [quoted(name(Module)) || Module <- [M || {M, _} <- Own] ++ Libraries]),
            shut([Socket, " speaks neither only JSON nor only TOON, so beamgate would close clients. Its frames come "
                  "from ", Writers, ". Set its `serializer`, or delete it here and list it in `applications`, where it "
                  "keeps any serializer."])
    end.

-spec frame_by_serializer(module()) -> iodata().
frame_by_serializer(Module) ->
    Message = #{'__struct__' => 'Elixir.Phoenix.Socket.Message', join_ref => nil, ref => nil, topic => <<"t">>,
                event => <<"e">>, payload => #{}},
    {socket_push, text, Frame} = Module:'encode!'(Message),
    Frame.

%% A frame of protocol 1 is an object.
-spec format_of(fun(() -> iodata())) -> json | toon | other.
format_of(Write) ->
    try << <<C>> || <<C>> <= iolist_to_binary(Write()), C > $\s >> of
        <<"[null,null,\"t\",\"e\",", _/binary>> -> json;
        <<"{\"", _/binary>> -> json;
        <<"[5]:-null-null-t-e", _/binary>> -> toon;
        _ -> other
    catch _:_ -> other
    end.
