// Is only compiled: the types that createQueryAdapter() gives to the real core of TanStack Query.
import { MutationObserver, QueryClient, QueryObserver } from "@tanstack/query-core";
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
