%% The workers of all gateways take turns at compiling and loading, so that only the first one does the work. The lock
%% is released when the calling process ends.
lock() ->
    try
        register(beamgate_loader, self())
    catch error:badarg ->
        Monitor = monitor(process, beamgate_loader),
        receive {'DOWN', Monitor, _, _, _} -> lock() end
    end.
