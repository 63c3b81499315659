// The Vue page of live_phoenix.test.js, with the views that it shares with main.tsx.
import { VueQueryPlugin, hydrate, useMutation, useQuery } from "@tanstack/vue-query";
import { computed, createApp, createSSRApp, defineComponent, h, reactive, shallowRef, type Component } from "vue";
import { vueList } from "../rendered";
import { describe, titles } from "../texts";
import { connect, live, logIn, mutation, queries, query } from "./api";
import { useRename } from "./rename";

const List = defineComponent(() => {
  const posts = reactive(useQuery(live("posts/list")));
  Object.assign(window, { rename: useRename().mutate });
  return () => h("p", describe(posts, titles));
});

const Fetched = defineComponent(() => {
  const posts = reactive(useQuery(query("posts/list")));
  const { mutate, status } = useMutation({
    ...mutation("posts/create"),
    onSettled: () => queries.invalidateQueries({ queryKey: ["posts/list"] }),
  });
  Object.assign(window, { create: mutate });
  return () => h("p", `${describe(posts, titles)} ${status.value}`);
});

const Row = defineComponent(
  (props: { id: number }) => {
    const post = reactive(useQuery(computed(() => live("posts/get", { id: props.id }))));
    return () => h("p", describe(post, ({ title }) => title));
  },
  { props: ["id"] },
);

const Rows = defineComponent(() => {
  Object.assign(window, { update: useMutation(mutation("posts/update")).mutateAsync });
  return () => shown.value.ids.map((id) => h(Row, { id }));
});

const VIEWS: Record<string, Component> = { List, Fetched, Rows, Away: () => h("p", "away") };
const shown = shallowRef({ name: "", ids: [] as number[] });
const main = document.querySelector("main")!;

function view(name: string, ids: number[] = []) {
  const isFirst = !shown.value.name;
  shown.value = { name, ids };
  if (isFirst) createApp(() => h(VIEWS[shown.value.name])).use(VueQueryPlugin, { queryClient: queries }).mount(main);
}

function takeOver(html: string, state: object) {
  main.innerHTML = html;
  hydrate(queries, state);
  createSSRApp(vueList(live)).use(VueQueryPlugin, { queryClient: queries }).mount(main);
}

const load = async () => titles(await queries.ensureQueryData(live("posts/list")));
Object.assign(window, { load, logIn, queries, takeOver, view, started: connect() });
