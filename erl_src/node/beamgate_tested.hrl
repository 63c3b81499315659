%% The newest minor version of each library that the code for applications was tested with. docs/install.md has the same.
-define(NEWEST_TESTED, [{phoenix, [1, 8]}, {plug, [1, 21]}, {bandit, [1, 16]}, {thousand_island, [1, 6]},
                        {websock_adapter, [0, 7]}]).

%% Returns [] if the application is not loaded.
-spec minor_version(atom()) -> [integer() | error].
minor_version(Application) ->
    Parts = [Part || {ok, Version} <- [application:get_key(Application, vsn)], Part <- string:lexemes(Version, ".")],
    [element(1, string:to_integer(Part)) || Part <- lists:sublist(Parts, 2)].

is_untested(Application) -> minor_version(Application) > proplists:get_value(Application, ?NEWEST_TESTED).
