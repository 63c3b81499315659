// The recipe from the manual of 1.2.0, which projects have pasted. It must keep working, so do not change it.
import { queryOptions, type Query } from "@tanstack/react-query";
import { api, queries } from "./api";
import type { Functions } from "./beamgate";

type LiveName = { [Name in keyof Functions]: Functions[Name] extends { live: true } ? Name : never }[keyof Functions];
type Loop = AsyncGenerator<unknown, void>;
const loops = new Map<Query, Loop>();

export function liveQuery<Name extends LiveName>(name: Name, args: Functions[Name]["args"]) {
  return queryOptions({
    queryKey: [name, args],
    queryFn: () => api.call(name, args),
    meta: { live: () => api.live(name, args) },
  });
}

async function follow(query: Query, loop: Loop) {
  loops.set(query, loop);
  try {
    for await (const result of loop) {
      await query.promise?.catch(() => {}); // A slow fetch must not overwrite a newer result.
      if (loops.get(query) === loop) queries.setQueryData(query.queryKey, result);
    }
  } catch (error) {
    loops.delete(query);
    query.setState({ status: "error", error: error as Error });
  }
}

queries.getQueryCache().subscribe(({ query }) => {
  const live = query.meta?.live as (() => Loop) | undefined;
  if (!query.isActive() || query.state.status === "pending") {
    void loops.get(query)?.return();
    loops.delete(query);
  } else if (live && query.state.status === "success" && !loops.has(query)) {
    void follow(query, live());
  }
});
