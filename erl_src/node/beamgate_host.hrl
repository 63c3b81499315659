%% The records that the modules beamgate_host* share.
-record(server, {warden, sentinel, adapter}).
-record(client, {collector, id, pid, max_bytes, server, warden, sentinel, handler, state, handled_at, taken = 0,
                 unwritten = 0}).
