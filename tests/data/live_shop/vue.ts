// The Vue page of live_phoenix.test.js, with the views that it shares with main.tsx.
import { VueQueryPlugin, hydrate, skipToken, useInfiniteQuery, useMutation, useQuery } from "@tanstack/vue-query";
import { computed, createApp, createSSRApp, defineComponent, h, reactive, shallowRef, type Component } from "vue";
import { vueList } from "../rendered";
import { describe, titles } from "../texts";
import { connect, infinite, live, logIn, mutation, queries, query } from "./api";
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

const Chosen = defineComponent(() => {
  const args = computed(() => (shown.value.ids[0] ? { id: shown.value.ids[0] } : skipToken));
  const post = reactive(useQuery(computed(() => live("posts/get", args.value))));
  return () => h("p", describe(post, ({ title }) => title));
});

const Feed = defineComponent(() => {
  const feed = reactive(useInfiniteQuery(infinite("feed/page", {}, (page) => page.next)));
  const more = () => feed.hasNextPage && h("button", { onClick: () => feed.fetchNextPage() }, "More");
  return () => [feed.data?.pages.flatMap((page) => page.posts.map(({ title }) => title)).join(""), more()];
});

const VIEWS: Record<string, Component> = { List, Fetched, Rows, Chosen, Feed, Away: () => h("p", "away") };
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

const rehydrate = (state: object) => hydrate(queries, state);
const load = async () => titles(await queries.ensureQueryData(live("posts/list")));
Object.assign(window, { load, logIn, queries, rehydrate, takeOver, view, started: connect() });
