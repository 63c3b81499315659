// The React page of live_phoenix.test.js. It runs in StrictMode, and with TanStack's defaults unless a test sets others.
import { QueryClientProvider, hydrate, useMutation, useQuery } from "@tanstack/react-query";
import { skipToken, useSuspenseQueries, useSuspenseQuery } from "@tanstack/react-query";
import { Component, StrictMode, Suspense, type ReactNode } from "react";
import { createRoot, hydrateRoot } from "react-dom/client";
import { api, connect, live, logIn, mutation, queries, query } from "./api";
import { Feed } from "./feed";
import { liveQuery } from "./live-query";
import { Posts } from "./posts";
import { useRename } from "./rename";
import { ReactList } from "./rendered";
import { describe, titles } from "./texts";
import { Upload } from "./upload";

type Props = { ids: number[] };

function List() {
  Object.assign(window, { rename: useRename().mutate });
  return <p>{describe(useQuery(live("posts/list")), titles)}</p>;
}

function Fetched() {
  const { mutate, status } = useMutation({
    ...mutation("posts/create"),
    onSettled: () => queries.invalidateQueries({ queryKey: ["posts/list"] }),
  });
  Object.assign(window, { create: mutate });
  return <p>{`${describe(useQuery(query("posts/list")), titles)} ${status}`}</p>;
}

function Row({ id }: { id: number }) {
  return <p>{describe(useQuery(live("posts/get", { id })), (post) => post.title)}</p>;
}

function Rows({ ids }: Props) {
  Object.assign(window, { update: useMutation(mutation("posts/update")).mutateAsync });
  return ids.map((id, index) => <Row key={index} id={id} />);
}

function Chosen({ ids: [id] }: Props) {
  return <p>{describe(useQuery(live("posts/get", id ? { id } : skipToken)), (post) => post.title)}</p>;
}

function FeedAndUpload() {
  return [<Feed key="feed" />, <Upload key="upload" />];
}

// Is only compiled.
export function useWrite() {
  // @ts-expect-error: the function has `read_only: false`.
  return useQuery(query("feed/import_titles", skipToken));
}

function Suspended({ ids: [id] }: Props) {
  const remove = useMutation({ ...mutation("crowd/delete"), onSettled: () => queries.invalidateQueries() });
  Object.assign(window, { remove: remove.mutate });
  return <p>{useSuspenseQuery(live("posts/get", { id })).data.title}</p>;
}

// Is only compiled. This hook infers its types in another way than the others.
export function useBoth(id: number): [number, string | null] {
  const [list, one] = useSuspenseQueries({ queries: [live("posts/list"), query("posts/get", { id })] });
  return [list.data.length, one.data.title];
}

function Pasted() {
  return <p>{describe(useQuery(liveQuery("posts/list", {})), titles)}</p>;
}

class Boundary extends Component<{ children: ReactNode }> {
  state: { error?: Error & { code?: string } } = {};
  static getDerivedStateFromError = (error: Error) => ({ error });

  render() {
    const { error } = this.state;
    return error ? <p>{`boundary: ${error.code ?? error.message}`}</p> : this.props.children;
  }
}

const VIEWS = { List, Fetched, Rows, Chosen, Feed, FeedAndUpload, Suspended, Pasted, Posts, Away: () => <p>away</p> };
const main = document.querySelector("main")!;
let root: ReturnType<typeof createRoot> | undefined;

function view(name: keyof typeof VIEWS, ids: number[] = []) {
  const View = VIEWS[name];
  root ??= createRoot(main);
  root.render(
    <StrictMode>
      <QueryClientProvider client={queries}>
        <Boundary key={name}>
          <Suspense fallback={<p>waiting</p>}>
            <View ids={ids} />
          </Suspense>
        </Boundary>
      </QueryClientProvider>
    </StrictMode>,
  );
}

function takeOver(html: string, state: object) {
  main.innerHTML = html;
  hydrate(queries, state);
  hydrateRoot(main, <ReactList live={live} queries={queries} />);
}

const rehydrate = (state: object) => hydrate(queries, state);
const load = async () => titles(await queries.ensureQueryData(live("posts/list")));
Object.assign(window, { api, load, logIn, queries, rehydrate, takeOver, view, started: connect() });
