// The page of live_phoenix.test.js. It uses the manual's recipe as applications do: in StrictMode, with a staleTime.
import { QueryClientProvider, useMutation, useQuery, useSuspenseQuery } from "@tanstack/react-query";
import { StrictMode, Suspense } from "react";
import { createRoot } from "react-dom/client";
import { api, connect, logIn, queries, socket } from "./api";
import { liveQuery } from "./live-query";

type Posts = { title: string | null }[];
const posts = liveQuery("posts/list", {});
const titles = (list: Posts) => list.map(({ title }) => title).sort();

function Plain() {
  const { data, error } = useQuery(posts);
  return <p>{error ? error.message : data ? `[${titles(data)}]` : "loading"}</p>;
}

function Suspended() {
  return <p>{`suspended [${titles(useSuspenseQuery(posts).data)}]`}</p>;
}

function One({ id }: { id: number }) {
  const { data, error } = useQuery(liveQuery("posts/get", { id }));
  return <p>{error ? `failed: ${error.message}` : data?.title}</p>;
}

function Save() {
  const { mutate, status } = useMutation({
    mutationFn: () => api.call("crowd/create", { title: "saved" }),
    onSettled: () => queries.invalidateQueries(posts),
  });
  return <button onClick={() => mutate()}>{status}</button>;
}

const VIEWS = { plain: Plain, suspended: Suspended, one: One, away: () => <p>away</p> };
const root = createRoot(document.querySelector("main")!);

function view(name: keyof typeof VIEWS, id = 0) {
  const View = VIEWS[name];
  root.render(
    <StrictMode>
      <QueryClientProvider client={queries}>
        <Suspense fallback={<p>waiting</p>}>
          <View id={id} />
        </Suspense>
        <Save />
      </QueryClientProvider>
    </StrictMode>,
  );
}

const load = async () => titles(await queries.ensureQueryData(posts));
queries.setDefaultOptions({ queries: { staleTime: 3_600_000, retry: false } });
Object.assign(window, { load, logIn, queries, view });
view("plain");
void connect();

// The test appends the manual's lines for a public list, which use this and the socket.
const show = (list: Posts) => (document.title = titles(list)[0] ?? "");
