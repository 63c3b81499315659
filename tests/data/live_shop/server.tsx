// Renders the lists of rendered.tsx in Node.js, with a QueryClient and an adapter for each request.
import * as react from "@tanstack/react-query";
import * as vue from "@tanstack/vue-query";
import { renderToString as renderReact } from "react-dom/server";
import { createSSRApp } from "vue";
import { renderToString as renderVue } from "vue/server-renderer";
import { createQueryAdapter, type Client, type Functions } from "./beamgate";
import { ReactList, vueList } from "./rendered";

export async function React(api: Client<Functions>) {
  const queries = new react.QueryClient();
  const { live } = createQueryAdapter(api, queries);
  await queries.prefetchQuery(live("posts/list"));
  return [renderReact(<ReactList live={live} queries={queries} />), react.dehydrate(queries)];
}

export async function Vue(api: Client<Functions>) {
  const queryClient = new vue.QueryClient();
  const app = createSSRApp(vueList(createQueryAdapter(api, queryClient).live)).use(vue.VueQueryPlugin, { queryClient });
  return [await renderVue(app), vue.dehydrate(queryClient)];
}
