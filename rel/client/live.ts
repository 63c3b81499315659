// Live results, which are fetched again after each notice of a change.
import { CallError, type ErrorFacts, mayPass } from "./errors.js";
import { AbortController, type AbortSignal, clearTimeout, elapsedMs, onAbort, setTimeout } from "./platform.js";
import type { LiveOptions } from "./signatures.js";
import { backOff, type GatewayRequest, MAX_BACKOFF_MS, type Transport } from "./transport.js";

declare const structuredClone: ((value: unknown) => unknown) | undefined;

/** The options of a loop, with one that only the adapter for TanStack Query passes. */
export interface LoopOptions extends LiveOptions {
  /** Gets a function that reloads the result as a notice does: at the loop's pace, and in the background. */
  onOpen?: (reload: () => void) => void;
}

const FIRST_LIVE_PAUSE_MS = 50;
const MAX_LIVE_PAUSE_MS = 2_000;
const MAX_LIVE_DOUBLINGS = 8;
const HURRY_BUDGET = 20;
const HURRY_REGAIN_MS = 1_000;
const UNMARKED_RETRY_PAUSE_MS = 30_000;

/**
 * Keeps a follower's calls apart. Each call doubles the pause, and each MAX_LIVE_PAUSE_MS that passes halves it. So
 * single changes show at once, while other people's changes never cause more than 40 calls in a minute.
 */
class Pace {
  private doublings = 0;
  private pauseMs = 0;
  private lastCallAt = 0;
  private haste: "none" | "wanted" | "declined" = "none";
  /** The calls that may still come without a pause. A page that makes a call for each result would otherwise spin. */
  private budget = HURRY_BUDGET;

  /** Ends the pause before the next call, as far as the budget allows. */
  hurry() {
    if (this.haste === "none") this.haste = "wanted";
  }

  /** The gateway has declined an early call, so the next one waits for the whole pause. */
  decline() {
    this.haste = "declined";
  }

  isEarly() {
    return elapsedMs(this.lastCallAt) < this.pauseMs;
  }

  leftMs() {
    const untilBudgetMs = this.haste === "wanted" ? (1 - this.budget) * HURRY_REGAIN_MS : Infinity;
    return Math.min(this.pauseMs, untilBudgetMs) - elapsedMs(this.lastCallAt);
  }

  beginCall() {
    this.haste = "none";
  }

  endCall() {
    const sinceMs = elapsedMs(this.lastCallAt);
    const jitter = 1 + Math.random() / 4;
    this.doublings = Math.min(Math.max(this.doublings - sinceMs / MAX_LIVE_PAUSE_MS, 0) + 1, MAX_LIVE_DOUBLINGS);
    this.pauseMs = Math.min(FIRST_LIVE_PAUSE_MS * 2 ** (this.doublings - 1), MAX_LIVE_PAUSE_MS) * jitter;
    this.budget = Math.min(this.budget + sinceMs / HURRY_REGAIN_MS, HURRY_BUDGET) - 1;
    this.lastCallAt = Date.now();
  }
}

/** One loop of `live()`, as its follower sees it. */
class Loop {
  /** Whether no call has been sent for it yet. */
  isNew = true;
  /** Whether it needs a call that has yet to be sent. */
  isBehind = true;
  /** Whether the page waits for a result. Otherwise it is still busy with the last one. */
  isWaiting = false;
  private unread: { result: unknown } | undefined;
  private end: "stopped" | { error: unknown } | undefined;
  private wake = () => {};
  private readonly onStale: LiveOptions["onStale"];

  constructor(onStale: LiveOptions["onStale"]) {
    this.onStale = onStale;
  }

  /** Resolves with the newest unread result, or with undefined after a stop. Calls `onWait` if it has to wait. */
  async next(onWait: () => void) {
    while (!this.unread && !this.end) {
      this.isWaiting = true;
      onWait();
      await new Promise<void>((resolve) => (this.wake = resolve));
    }
    if (this.end === "stopped") return undefined;
    if (this.end) throw this.end.error;
    const { unread } = this;
    this.unread = undefined;
    return unread;
  }

  give(result: unknown) {
    this.unread = { result };
    this.isWaiting = false;
    this.wake();
  }

  /** Drops an unread result, which the page would take as current. After a reconnect it may even be another user's. */
  markStale(error: CallError) {
    this.unread = undefined;
    this.isBehind = true;
    try {
      if (!this.end) this.onStale?.(error);
    } catch (thrown) {
      this.finish({ error: thrown });
    }
  }

  finish(end: "stopped" | { error: unknown }) {
    this.end ??= end;
    this.wake();
  }
}

function copyOf(value: unknown): unknown {
  return typeof structuredClone === "function" ? structuredClone(value) : JSON.parse(JSON.stringify(value ?? null));
}

/** Serves equal loops. It reads the notices of the function's twin stream, and calls the function after them. */
class Follower {
  private readonly loops = new Set<Loop>();
  private readonly pace = new Pace();
  private readonly stop = new AbortController();
  private readonly signals = [this.stop.signal];
  /** The twin runs from its first notice on. An error says why it is down. */
  private twin: "starting" | "running" | CallError = "starting";
  /** Why the last call has failed. */
  private callError: CallError | undefined;
  private wake = () => {};
  private readonly owner: LiveResults;
  private readonly request: GatewayRequest;
  private readonly key: string | undefined;

  constructor(owner: LiveResults, request: GatewayRequest, key: string | undefined) {
    this.owner = owner;
    this.request = request;
    this.key = key;
  }

  /** A new loop does not wait out a backoff that it has not caused, and that may date from another user's login. */
  canServe(key: string) {
    return key === this.key && !(this.twin instanceof CallError) && !this.callError;
  }

  hurry() {
    this.pace.hurry();
    this.wake();
  }

  async *results({ signal, onStale, onOpen }: LoopOptions, stop: AbortSignal) {
    const loop = new Loop(onStale);
    const isFirst = this.loops.add(loop).size === 1;
    const outcome = signal?.aborted ? "not_run" : "unknown";
    const unlisten = onAbort(signal ? [signal, stop] : [stop], () => {
      const facts: ErrorFacts = { code: "canceled", outcome, cause: signal?.reason };
      const error = new CallError("the request was aborted", false, facts);
      loop.finish(stop.aborted ? "stopped" : { error });
      this.remove(loop);
    });
    onOpen?.(() => this.noteChange());
    if (isFirst) Promise.all([this.keepTwin(), this.keepCalling()]).catch((error: unknown) => this.fail(error));
    try {
      for (;;) {
        const next = await loop.next(() => this.wake());
        if (!next) return;
        yield next.result;
        // The page takes a result as current, but this one may have been on its way when the twin failed.
        if (this.twin instanceof CallError) loop.markStale(this.twin);
      }
    } finally {
      unlisten();
      this.remove(loop);
    }
  }

  private noteChange() {
    this.loops.forEach((loop) => (loop.isBehind = true));
    this.wake();
  }

  private remove(loop: Loop) {
    this.loops.delete(loop);
    if (this.loops.size > 0) return;
    this.owner.forget(this);
    this.stop.abort();
    this.wake();
  }

  private fail(error: unknown) {
    this.loops.forEach((loop) => {
      loop.finish({ error });
      this.remove(loop);
    });
  }

  private loopsThat(holds: (loop: Loop) => boolean) {
    return Array.from(this.loops).filter(holds);
  }

  private hasNewLoop() {
    return this.loopsThat((loop) => loop.isNew).length > 0;
  }

  private async keepCalling() {
    for (let tries = 0; await this.awaitTurn(); ) {
      try {
        await this.call();
        tries = 0;
      } catch (error) {
        if (!mayPass(error)) throw error;
        this.callError = error;
        this.loops.forEach((loop) => loop.markStale(error));
        if (!this.hasNewLoop()) await backOff(tries++, error, this.signals);
      }
    }
  }

  /** Waits until a call is due, and then returns true. Returns false after a stop. */
  private async awaitTurn() {
    while (!this.stop.signal.aborted) {
      const isWanted = this.twin === "running" && this.loopsThat((loop) => loop.isWaiting && loop.isBehind).length > 0;
      const leftMs = this.hasNewLoop() ? 0 : this.pace.leftMs();
      if (isWanted && leftMs <= 0) return true;
      const timer = isWanted ? setTimeout(() => this.wake(), leftMs) : undefined;
      await new Promise<void>((resolve) => (this.wake = resolve));
      clearTimeout(timer);
    }
    return false;
  }

  private nextRequest(): GatewayRequest {
    if (this.hasNewLoop()) return this.request;
    if (this.pace.isEarly()) return { ...this.request, background: "optional" };
    return this.owner.marked(this.request, this.callError);
  }

  // A new loop never gets the result of an earlier call, since the notice of a save may come after that save's answer.
  private async call() {
    const request = this.nextRequest();
    const served = this.loopsThat((loop) => loop.isBehind);
    let countsForPace = served.length === this.loops.size; // A call for late loops alone does not.
    for (const loop of served) loop.isNew = loop.isBehind = false;
    if (countsForPace) this.pace.beginCall();
    try {
      let last: unknown;
      for await (const result of this.owner.transport(request, this.signals)) last = result;
      this.callError = undefined;
      served
        .filter((loop) => loop.isWaiting || this.twin === "running")
        .forEach((loop, index) => loop.give(index === 0 ? last : copyOf(last)));
    } catch (error) {
      const isDeclined = request.background === "optional" && error instanceof CallError && error.retryAfterMs;
      if (!isDeclined) throw error;
      countsForPace = false;
      this.pace.decline();
      for (const loop of served) loop.isBehind = true;
    } finally {
      if (countsForPace) this.pace.endCall();
    }
  }

  /** Keeps the twin running. It sends a notice once it has subscribed, so a restart misses no change. */
  private async keepTwin() {
    const first = { ...this.request, request_type: `${this.request.request_type}:changes` };
    for (let tries = 0, request: GatewayRequest = first; !this.stop.signal.aborted; tries++) {
      const triedAt = Date.now();
      const outage = await this.readNotices(request);
      this.twin = outage;
      this.loops.forEach((loop) => loop.markStale(outage));
      if (Date.now() - triedAt > MAX_BACKOFF_MS) tries = 0;
      await backOff(tries, outage, this.signals);
      request = this.owner.marked(first, outage);
    }
  }

  /** Runs the twin once. Returns what has ended it if that is temporary, and else throws it. */
  private async readNotices(twin: GatewayRequest) {
    const mode = { stop: this.stop.signal, withReturned: false };
    try {
      const notices = this.owner.transport(twin, this.signals, mode);
      while (!(await notices.next()).done) {
        this.twin = "running";
        this.noteChange();
      }
      return new CallError("the stream of changes has ended", true, { outcome: "answered", interrupted: true });
    } catch (error) {
      if (mayPass(error)) return error;
      if (error instanceof CallError && error.message.startsWith("unsupported function")) {
        const { service, request_type } = this.request;
        error.message = `unsupported function: ${service}/${request_type} is not offered, or its @expose lacks live:`;
      }
      throw error;
    }
  }
}

/** The live results of one client. */
export class LiveResults {
  readonly transport: Transport;
  private readonly sharesLoops: boolean;
  private readonly followers = new Set<Follower>();
  private unmarkedRetryAt = 0;

  constructor(transport: Transport, { sharesLoops }: { sharesLoops: boolean }) {
    this.transport = transport;
    this.sharesLoops = sharesLoops;
  }

  async *follow(request: GatewayRequest, options: LiveOptions, stop: AbortSignal) {
    const key = this.keyOf(request);
    const shared = this.find(key);
    let hasResult = false;
    try {
      for await (const result of (shared ?? this.add(request, key)).results(options, stop)) {
        hasResult = true;
        yield result;
      }
    } catch (error) {
      // A refusal may answer a request that is older than this loop, such as one from before a login.
      const mayBeOutdated = shared && !hasResult && error instanceof CallError && !mayPass(error);
      if (!mayBeOutdated) throw error;
      yield* (this.find(key) ?? this.add(request, key)).results(options, stop);
    }
  }

  /** Is called after each of the page's own successful calls, whose changes should show at once. */
  hurry() {
    this.followers.forEach((follower) => follower.hurry());
  }

  forget(follower: Follower) {
    this.followers.delete(follower);
  }

  /**
   * Returns the request as it is repeated, with the background mark. A user's own calls may fill the marked requests'
   * part of a rate limit for good, so now and then one that the limit has refused goes without the mark.
   */
  marked(request: GatewayRequest, lastError: CallError | undefined): GatewayRequest {
    const goesUnmarked = lastError?.retryAfterMs && elapsedMs(this.unmarkedRetryAt) >= UNMARKED_RETRY_PAUSE_MS;
    if (!goesUnmarked) return { ...request, background: true };
    this.unmarkedRetryAt = Date.now();
    return request;
  }

  /** Returns what equal loops have in common, or undefined for a loop that shares nothing. */
  private keyOf(request: GatewayRequest) {
    try {
      return this.sharesLoops ? JSON.stringify(request) : undefined;
    } catch {
      return undefined; // The transport tells the page what cannot be encoded.
    }
  }

  private find(key: string | undefined) {
    return key ? Array.from(this.followers).find((follower) => follower.canServe(key)) : undefined;
  }

  // Other loops rely on the arguments, so the follower gets a copy that the page cannot change.
  private add(request: GatewayRequest, key: string | undefined) {
    const follower = new Follower(this, key ? (JSON.parse(key) as GatewayRequest) : request, key);
    this.followers.add(follower);
    return follower;
  }
}
