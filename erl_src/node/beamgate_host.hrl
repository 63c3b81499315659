%% The records that the modules beamgate_host* share.
-record(server, {owner, sentinel, adapter}).
-record(client, {collector, id, pid, max_bytes, server, owner, sentinel, handler, state, handled_at, taken = 0,
                 unwritten = 0, wants_caller = false, ending = #{}}).
