// The adapter for TanStack Query.
import { CallError, type Failure, mayPass } from "./errors.js";
import type { LoopOptions } from "./live.js";
import type {
  CallKind,
  Client,
  LiveNames,
  NamesOf,
  NamesWithoutArgs,
  PagedNames,
  ReadNames,
  Signatures,
  Stream,
} from "./signatures.js";

declare const window: unknown;
declare const importScripts: unknown;

const DEFAULT_QUERY_RETRIES = 3; // as in TanStack Query

// These are the parts of TanStack Query 5 that the adapter uses, so that this file need not import it.
interface TanStackQuery {
  readonly queryHash: string;
  readonly options: { queryFn?: unknown; initialData?: unknown };
  readonly observers: readonly { options: { queryFn?: unknown } }[];
  readonly state: {
    status: "pending" | "success" | "error";
    fetchStatus: "fetching" | "paused" | "idle";
    data: unknown;
    error: unknown;
    errorUpdateCount: number;
    fetchFailureCount: number;
  };
  /** The fetch that is in progress, or else none or the last one. */
  readonly promise?: Promise<unknown> | undefined;
  isActive(): boolean;
  cancel(options: { silent: boolean }): unknown;
  setData(data: unknown, options: { manual: boolean }): unknown;
  setState(state: object): void;
}

/** A change of a query's state. `manual` marks a write by `setQueryData`. */
interface TanStackAction {
  type: string;
  manual?: boolean | undefined;
}

interface TanStackMutation {
  readonly options: { onMutate?: ((...args: never[]) => unknown) | undefined };
  readonly state: { status: string };
  setOptions(options: object): void;
}

interface TanStackClient {
  getDefaultOptions(): { queries?: { retry?: unknown } | undefined };
  getQueryDefaults(queryKey: readonly unknown[]): { retry?: unknown };
  getQueryCache(): {
    get(queryHash: string): unknown;
    getAll(): TanStackQuery[];
    subscribe(listener: (event: { query: TanStackQuery; action?: TanStackAction }) => void): unknown;
  };
  getMutationCache(): {
    subscribe(listener: (event: { type: string; mutation?: TanStackMutation | undefined }) => void): unknown;
  };
}

type StartLoop = (options: LoopOptions) => Stream<unknown>;
/** Has the `queryFn` of each live query, with the function that starts its loop. */
type LoopStarters = WeakMap<object, StartLoop>;

/** What the watchers of one QueryClient share. */
interface WatchedClient {
  queryClient: TanStackClient;
  starters: LoopStarters;
  /** The mutations whose `onMutate` has not returned yet. A write to a query is an optimistic update of these. */
  inOnMutate: Set<TanStackMutation>;
}

function hasEnded({ state }: TanStackMutation) {
  return state.status === "success" || state.status === "error";
}

function haveSameJson(one: unknown, other: unknown) {
  try {
    return one === other || JSON.stringify(one) === JSON.stringify(other);
  } catch {
    return false;
  }
}

/** Watches one query of TanStack's cache. While the query is live and in use, it writes a loop's results into it. */
class QueryWatcher {
  private loop: Stream<unknown> | undefined;
  private reloadAtPace = () => {};
  /** Whether the query needs a result at once, and from a call that has yet to be sent. */
  private needsNewLoop = false;
  /** The mutations whose optimistic update the query may be showing. No result replaces it until they have ended. */
  private readonly optimisticMutations = new Set<TanStackMutation>();
  private lastData: unknown;
  /** Tells this watcher's own writes from the page's, since the cache reports both. */
  private isWriting = false;
  private readonly query: TanStackQuery;
  private readonly client: WatchedClient;

  constructor(query: TanStackQuery, client: WatchedClient) {
    this.query = query;
    this.client = client;
  }

  onQueryEvent(action: TanStackAction | undefined) {
    if (action && !this.isWriting) this.onForeignAction(action);
    if (action) this.lastData = this.query.state.data;
    // TanStack takes several steps to mount a component or to reset a query, and only their result matters.
    if (this.loop || this.findStarter()) void Promise.resolve().then(() => this.updateLoop());
  }

  onMutationEnd(mutation: TanStackMutation) {
    const wasAwaited = this.optimisticMutations.delete(mutation);
    if (!wasAwaited || this.optimisticMutations.size > 0) return;
    this.needsNewLoop = true;
    this.updateLoop();
  }

  private onForeignAction({ type, manual }: TanStackAction) {
    const { status, data, error } = this.query.state;
    const hasPageChangedData = manual && data !== this.lastData;
    const hasFetchFailed = type === "error" && status === "error";
    const isReset = type === "setState" && status !== "success";
    if (hasPageChangedData) this.onPageWrite();
    else if (this.loop && status === "success") this.onForeignData(data);
    if (hasFetchFailed || isReset) this.needsNewLoop = true;
    if (hasFetchFailed && !mayPass(error) && this.findStarter()) this.showRefusal(error);
  }

  private onPageWrite() {
    this.client.inOnMutate.forEach((mutation) => this.optimisticMutations.add(mutation));
    this.restoreResult();
  }

  // Hydration and other tabs may bring older data. If equal data caused a reload, two tabs would never come to rest.
  private onForeignData(data: unknown) {
    if (!haveSameJson(data, this.lastData)) this.restoreResult();
  }

  // The server's result replaces whatever others have written, but an optimistic update only after its mutation.
  private restoreResult() {
    if (this.loop && this.optimisticMutations.size === 0) this.reloadAtPace();
  }

  // The query has the options of whichever component has rendered last, and that one may only be reading the cache.
  private findStarter() {
    return [this.query, ...this.query.observers]
      .map(({ options }) => this.client.starters.get(options.queryFn as object))
      .find((starter) => starter !== undefined);
  }

  private shouldFollow() {
    const { status, fetchStatus, error } = this.query.state;
    const isInCache = this.client.queryClient.getQueryCache().get(this.query.queryHash) === this.query;
    const isInFirstFetch = status === "pending" && fetchStatus !== "idle";
    const isRefused = status === "error" && !mayPass(error);
    return isInCache && this.query.isActive() && !isInFirstFetch && !isRefused;
  }

  // A new loop reloads, since it gets no result of an earlier call. It takes over the stream if the old one ends later.
  private updateLoop() {
    const startLoop = this.shouldFollow() ? this.findStarter() : undefined;
    const oldLoop = this.loop;
    if (startLoop && oldLoop && !this.needsNewLoop) return;
    this.needsNewLoop = false;
    this.loop = startLoop?.({
      onStale: (error) => this.showStale(error),
      onOpen: (reload) => (this.reloadAtPace = reload),
    });
    if (this.loop) void this.follow(this.loop);
    void oldLoop?.return();
  }

  private async follow(loop: Stream<unknown>) {
    try {
      for await (const result of loop) {
        await this.query.promise?.catch(() => {}); // A slow fetch must not overwrite a newer result.
        if (loop === this.loop && this.optimisticMutations.size === 0) this.showResult(result);
      }
    } catch (error) {
      if (loop !== this.loop) return;
      this.loop = undefined;
      this.query.cancel({ silent: true }); // While a fetch runs, React Query throws no error to a boundary.
      this.showRefusal(error, { errorUpdatedAt: Date.now(), errorUpdateCount: this.query.state.errorUpdateCount + 1 });
    }
  }

  private showResult(result: unknown) {
    const hasFailures = this.query.state.fetchFailureCount > 0;
    this.write(() => {
      this.query.setData(result, { manual: true });
      if (hasFailures) this.query.setState({ fetchFailureReason: null, fetchFailureCount: 0 });
    });
  }

  private showStale(error: CallError) {
    const fetchFailureCount = this.query.state.fetchFailureCount + 1;
    this.write(() => this.query.setState({ isInvalidated: true, fetchFailureReason: error, fetchFailureCount }));
  }

  // Under Suspense, only a query without data reaches the error boundary. But TanStack fills such a query from its
  // `initialData` at each render, which would start the loop again.
  private showRefusal(error: unknown, moreState: object = {}) {
    const data = this.query.options.initialData === undefined ? undefined : this.query.state.data;
    const failure = { status: "error", error, fetchFailureReason: error, fetchStatus: "idle", isInvalidated: true };
    this.write(() => this.query.setState({ ...failure, data, ...moreState }));
  }

  private write(change: () => void) {
    this.isWriting = true;
    try {
      change();
    } finally {
      this.isWriting = false;
    }
  }
}

/** Keeps a new mutation in the set until its `onMutate` has returned. TanStack has no event for that. */
function trackOnMutate(mutation: TanStackMutation, inOnMutate: Set<TanStackMutation>) {
  const { options, state } = mutation;
  const isRestored = state.status !== "idle"; // Its onMutate has run before it was stored.
  if (!options.onMutate || isRestored) return;
  async function onMutate(...args: never[]) {
    try {
      return await options.onMutate?.(...args);
    } finally {
      inOnMutate.delete(mutation);
    }
  }
  inOnMutate.add(mutation);
  mutation.setOptions({ ...options, onMutate });
}

/** Gives each query a watcher. Any query may turn out to be live, as when the page writes to it before using it. */
function watchQueries(queryClient: TanStackClient, starters: LoopStarters) {
  const watchers = new WeakMap<TanStackQuery, QueryWatcher>();
  const inOnMutate = new Set<TanStackMutation>();
  const cache = queryClient.getQueryCache();
  cache.subscribe(({ query, action }) => {
    const watcher = watchers.get(query) ?? new QueryWatcher(query, { queryClient, starters, inOnMutate });
    watchers.set(query, watcher);
    watcher.onQueryEvent(action);
  });
  queryClient.getMutationCache().subscribe(({ type, mutation }) => {
    if (mutation && type === "added") trackOnMutate(mutation, inOnMutate);
    if (!mutation || !hasEnded(mutation)) return;
    inOnMutate.delete(mutation); // A render may have replaced its options before their onMutate was called.
    for (const query of cache.getAll()) watchers.get(query)?.onMutationEnd(mutation);
  });
}

/** TanStack's hooks infer the type of `error` from these options. The adapter sets only a query's `retry`. */
interface TypedFailure<Signature> {
  throwOnError?: (error: Failure<Signature>) => boolean;
  retry?: (failureCount: number, error: Failure<Signature>) => boolean;
}

export interface AdapterQueryOptions<Signature extends { result: unknown }> extends TypedFailure<Signature> {
  queryKey: readonly unknown[];
  queryFn: () => Promise<Signature["result"]>;
}

type Cursor<Signature extends { args: object }> = Signature["args"]["cursor" & keyof Signature["args"]] | null;
/** Returns the cursor of the page after this one, or nothing after the last. */
type NextCursor<Signature extends { args: object; result: unknown }> = (
  page: Signature["result"],
) => Cursor<Signature> | undefined;

export interface AdapterInfiniteOptions<Signature extends { args: object; result: unknown }>
  extends TypedFailure<Signature> {
  queryKey: readonly unknown[];
  queryFn: (context: { pageParam: Cursor<Signature> }) => Promise<Signature["result"]>;
  initialPageParam: Cursor<Signature>;
  getNextPageParam: NextCursor<Signature>;
}

export interface AdapterMutationOptions<Signature extends { args: object; result: unknown }>
  extends TypedFailure<Signature> {
  mutationKey: readonly unknown[];
  mutationFn: (args: Signature["args"]) => Promise<Signature["result"]>;
}

/** TanStack's `skipToken`, whose own type would need an import. */
type SkipToken = symbol;

/**
 * Each method returns options for TanStack Query. A key begins with the function's name, and then a query's `args`.
 * A query makes no call while it has `skipToken` in the place of its `args`.
 */
export interface QueryAdapter<F extends Signatures<F>> {
  query<Name extends ReadNames<F> & NamesWithoutArgs<F, "sync" | "async">>(name: Name): AdapterQueryOptions<F[Name]>;
  /** An ordinary query. TanStack repeats it by its own rules, so it takes no function with `read_only: false`. */
  query<Name extends ReadNames<F>>(name: Name, args: F[Name]["args"] | SkipToken): AdapterQueryOptions<F[Name]>;

  /** An infinite query of a function with an argument `cursor`, which the first page omits. It is not live. */
  infinite<Name extends PagedNames<F>>(
    name: Name,
    args: Omit<F[Name]["args"], "cursor"> | SkipToken,
    next: NextCursor<F[Name]>,
  ): AdapterInfiniteOptions<F[Name]>;

  live<Name extends LiveNames<F> & NamesWithoutArgs<F, "sync">>(name: Name): AdapterQueryOptions<F[Name]>;
  /** A query that stays current while a component uses it. While its data may be stale, it has a `failureReason`. */
  live<Name extends LiveNames<F>>(name: Name, args: F[Name]["args"] | SkipToken): AdapterQueryOptions<F[Name]>;

  /** A mutation whose variables are the function's arguments. */
  mutation<Name extends NamesOf<F, CallKind>>(name: Name): AdapterMutationOptions<F[Name]>;
}

export interface AdapterOptions {
  /**
   * On a server, live queries are only fetched, because Vue's components never leave their queries there. By default,
   * any place but a page or a web worker counts as a server.
   */
  isServer?: boolean | undefined;
}

/** A client as the adapter calls it, after the types of QueryAdapter have checked the name and the arguments. */
interface UntypedClient {
  call(name: PropertyKey, args: object): Promise<unknown>;
  live(name: PropertyKey, args: object, options: LoopOptions): Stream<unknown>;
}

function isInBrowser() {
  return (typeof window !== "undefined" || typeof importScripts === "function") && !("Deno" in globalThis);
}

/** Connects a client to a QueryClient of TanStack Query 5. Call it once for each such pair. */
export function createQueryAdapter<F extends Signatures<F>>(
  client: Client<F>,
  queryClient: TanStackClient,
  { isServer = !isInBrowser() }: AdapterOptions = {},
) {
  const api = client as UntypedClient;
  const starters: LoopStarters = new WeakMap();
  if (!isServer) watchQueries(queryClient, starters);

  // A permanent error is not tried again. The QueryClient's `retry` counts the other tries, or as a function decides.
  function keyAndRetry(...queryKey: unknown[]) {
    const own = queryClient.getQueryDefaults(queryKey).retry ?? queryClient.getDefaultOptions().queries?.retry;
    if (typeof own === "function") return { queryKey };
    const retries = own === true ? Infinity : Number(own ?? (isServer ? 0 : DEFAULT_QUERY_RETRIES));
    return { queryKey, retry: (failureCount: number, error: unknown) => failureCount < retries && mayPass(error) };
  }

  function query(name: PropertyKey, args: object | SkipToken = {}) {
    if (typeof args === "symbol") return { queryKey: [name], queryFn: args };
    return { ...keyAndRetry(name, args), queryFn: () => api.call(name, args) };
  }

  function infinite(name: PropertyKey, args: object | SkipToken, getNextPageParam: unknown) {
    const paging = { initialPageParam: null, getNextPageParam };
    if (typeof args === "symbol") return { queryKey: [name, "infinite"], queryFn: args, ...paging };
    const queryFn = (page: { pageParam: unknown }) => api.call(name, { ...args, cursor: page.pageParam ?? undefined });
    return { ...keyAndRetry(name, args, "infinite"), queryFn, ...paging };
  }

  // TanStack's own refetches count as a person's calls, and would use up the rate limit. The loop makes them needless.
  function live(name: PropertyKey, args: object | SkipToken = {}) {
    if (typeof args === "symbol") return query(name, args);
    const queryFn = () => api.call(name, args);
    starters.set(queryFn, (options) => api.live(name, args, options));
    return {
      ...keyAndRetry(name, args, "live"),
      queryFn,
      staleTime: (cached: TanStackQuery) => (cached.isActive() ? Infinity : 0),
      refetchOnMount: (cached: TanStackQuery) => cached.state.status === "error",
      refetchOnWindowFocus: false,
      refetchOnReconnect: false,
    };
  }

  function mutation(name: PropertyKey) {
    return { mutationKey: [name], mutationFn: (args: object) => api.call(name, args) };
  }

  return { query, infinite, live, mutation } as QueryAdapter<F>;
}
