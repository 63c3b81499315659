// Is only compiled: the types that createQueryAdapter() gives to the real core of TanStack Query.
import { InfiniteQueryObserver, MutationObserver, QueryClient, QueryObserver, skipToken } from "@tanstack/query-core";
import { createHttpClient, createQueryAdapter, type Functions } from "./beamgate.js";

const queries = new QueryClient();
const { query, live, mutation } = createQueryAdapter(createHttpClient<Functions>("/api"), queries);

const mine = new QueryObserver(queries, live("board/mine")).getCurrentResult();
export const title: string | undefined = mine.data?.title;
// @ts-expect-error: the result has no such field.
export const body = mine.data?.body;
export const outcome: "answered" | "not_run" | "unknown" | undefined = mine.failureReason?.outcome;
const unretried = new QueryObserver(queries, { ...live("board/mine"), retry: false }).getCurrentResult();
export const canRetry: boolean | undefined = unretried.error?.canRetry;
export const followers: Promise<number> = queries.fetchQuery(query("board/followers", { owner: "ann" }));

const put = new MutationObserver(queries, { ...mutation("board/put"), onMutate: (args) => args.title.length });
export const hint: string | undefined = put.getCurrentResult().error?.fieldErrors?.title?.[0];
// @ts-expect-error: the function has no such argument.
export const otherHint = put.getCurrentResult().error?.fieldErrors?.body;
// @ts-expect-error: the argument has another type.
put.mutate({ title: 1 });

// @ts-expect-error: the function is not live.
live("board/followers", { owner: "ann" });
// @ts-expect-error: an argument is missing.
live("board/get");
// @ts-expect-error: an argument is missing.
query("board/followers");
// @ts-expect-error: there is no such function.
mutation("board/nothing");

export const issue: string | undefined = put.getCurrentResult().error?.fieldIssues?.title?.[0]?.code;
// @ts-expect-error: the function has no such argument.
export const otherIssue = put.getCurrentResult().error?.fieldIssues?.body;

declare const owner: string | undefined;
const skipped = new QueryObserver(queries, query("board/followers", owner ? { owner } : skipToken));
export const count: number | undefined = skipped.getCurrentResult().data;
live("board/get", skipToken);

interface Paged {
  "posts/page": { kind: "sync"; args: { tag: string; cursor?: number | null }; result: { next: number | null } };
  "posts/untyped": { kind: "sync"; args: Record<string, unknown>; result: unknown };
  "posts/purge": { kind: "sync"; args: { cursor?: number }; result: number; write: true };
}
const paged = createQueryAdapter(createHttpClient<Paged>("/api"), queries);
const pages = new InfiniteQueryObserver(queries, paged.infinite("posts/page", { tag: "a" }, (page) => page.next));
export const next: number | null | undefined = pages.getCurrentResult().data?.pages[0]?.next;
export const pagesOutcome: string | undefined = pages.getCurrentResult().error?.outcome;
paged.infinite("posts/page", skipToken, (page) => page.next);
// @ts-expect-error: the cursor has another type.
paged.infinite("posts/page", { tag: "a" }, () => "next");
// @ts-expect-error: the function names no cursor.
paged.infinite("posts/untyped", {}, () => null);

paged.mutation("posts/purge");
// @ts-expect-error: TanStack would repeat the write.
paged.query("posts/purge");
// @ts-expect-error: TanStack would repeat the write.
paged.query("posts/purge", {});
// @ts-expect-error: TanStack would repeat the write.
paged.infinite("posts/purge", {}, (last) => last);
