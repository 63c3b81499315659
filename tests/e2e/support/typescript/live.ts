// Is only compiled: the types of live results.
import { createHttpClient, type Functions } from "./beamgate.js";

const api = createHttpClient<Functions>("/api");

export const mine: AsyncIterable<{ title: string }> = api.live("board/mine");
export const title: AsyncIterable<string | null> = api.live("board/get", { owner: "ann" }, { onStale: (e) => e.code });

// @ts-expect-error: the function is not live.
api.live("board/followers", { owner: "ann" });
// @ts-expect-error: a stream that only has the name of a twin makes nothing live.
api.live("board/put", { title: "tea" });
// @ts-expect-error: an argument is missing.
api.live("board/get");
// @ts-expect-error: a twin is no function of its own.
api.chunks("board/mine:changes");
