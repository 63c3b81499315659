// A list in React and in Vue, which server.tsx renders and the pages take over.
import { useQuery as useReactQuery, type QueryClient } from "@tanstack/react-query";
import { useQuery as useVueQuery } from "@tanstack/vue-query";
import { defineComponent, h, onServerPrefetch } from "vue";
import type { Functions, QueryAdapter } from "./beamgate";
import { titles } from "./texts";

type Live = QueryAdapter<Functions>["live"];

export function ReactList({ live, queries }: { live: Live; queries: QueryClient }) {
  const { data } = useReactQuery(live("posts/list"), queries);
  return <p>{data ? titles(data) : "loading"}</p>;
}

export const vueList = (live: Live) =>
  defineComponent(() => {
    const { data, suspense } = useVueQuery(live("posts/list"));
    onServerPrefetch(suspense);
    return () => h("p", data.value ? titles(data.value) : "loading");
  });
