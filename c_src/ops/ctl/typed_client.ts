// This is a typed client for a channel of phoenix.js: `createClient<Functions>(channel)`.
import type { Channel, Push, Socket } from "phoenix";

// Browsers and Node.js have these, but a project need not have their types.
interface AbortSignal {
  readonly aborted: boolean;
  readonly reason?: unknown;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
}
declare const AbortController: new () => { signal: AbortSignal; abort(): void };
declare function setTimeout(callback: () => void, ms: number): number | object;
declare function clearTimeout(timer: number | object | undefined): void;

type Signatures<F> = { [Name in keyof F]: { kind: string; args: object; result: unknown } };
type NamesOf<F extends Signatures<F>, Kind> = {
  [Name in keyof F]: F[Name]["kind"] extends Kind ? Name : never;
}[keyof F];
type NamesWithoutArgs<F extends Signatures<F>, Kind> = NamesOf<F, Kind> &
  { [Name in keyof F]: Record<never, never> extends F[Name]["args"] ? Name : never }[keyof F];
type CallKind = "sync" | "async" | "none";
type Stream<Item> = AsyncGenerator<Awaited<Item>, void, unknown>;
type Chunk<Signature extends { result: unknown }> = Signature extends { chunk: infer Own } ? Own : Signature["result"];

/**
 * What has become of a call that failed:
 * - `answered`: the function has returned or raised, or a linked process has raised.
 * - `not_run`: it has not run, and never will.
 * - `unknown`: it may have run, or may still run.
 */
export type Outcome = "answered" | "not_run" | "unknown";

interface ErrorFacts {
  code?: string | undefined;
  details?: unknown;
  outcome?: Outcome;
  requestId?: string;
  interrupted?: boolean;
  retryAfterMs?: number | undefined;
  cause?: unknown;
}

// Error has `cause` only in the types of ES2022.
const ErrorWithCause: new (message: string) => Error & { cause?: unknown } = Error;

/** A call or a stream has failed. Its `cause` is the reason of an abort, or what `token` has thrown. */
export class CallError extends ErrorWithCause {
  /** Whether the same request may succeed later. Only `outcome` tells whether it has run. */
  readonly canRetry: boolean;
  /** The error's code, if the gateway has answered and has `requests.typed_errors`. An abort has `canceled`. */
  readonly code: string | undefined;
  readonly details: unknown;
  readonly outcome: Outcome;
  /** The id under which the gateway logs the request. */
  readonly requestId: string | undefined;
  /** Whether a stream was cut off by a deploy, a token's expiry or a lost connection, and not by a failure. */
  readonly interrupted: boolean;
  /** The wait that a rate limit asks for. */
  readonly retryAfterMs: number | undefined;

  constructor(message: string, canRetry = false, facts: ErrorFacts = {}) {
    super(message);
    this.name = "CallError";
    this.canRetry = canRetry;
    this.code = facts.code;
    this.details = facts.details;
    this.outcome = facts.outcome ?? "unknown";
    this.requestId = facts.requestId;
    this.interrupted = facts.interrupted ?? false;
    this.retryAfterMs = facts.retryAfterMs;
    if (facts.cause !== undefined) this.cause = facts.cause;
  }
}

/** This is what `attempt` gives for an error. Its `code` tells the type of `details`; a lost channel has none. */
export type Failure<Signature> = Omit<CallError, "code" | "details"> &
  (Signature extends { error: infer Typed }
    ? Typed | { code: "canceled"; details?: undefined } | { code: undefined; details?: undefined }
    : unknown);

type Attempt<Signature extends { result: unknown }> =
  | { data: Signature["result"]; error?: undefined }
  | { data?: undefined; error: Failure<Signature> };

export interface ClientOptions {
  /** The channel's `event` in the gateway's configuration. */
  event?: string;
  /** Its `result_event`, if it has one. */
  resultEvent?: string;
  /** The longest wait for the join, and then for the gateway's reply; for a sync function that includes its work. */
  timeoutMs?: number;
  /** How often a request is repeated that has not run and may succeed later. The default is 0. */
  retries?: number;
  /**
   * Gives a fresh token, with which the open socket is renewed. It is also called when connects fail, so keep its
   * result for the socket's `params`. If it throws while the last token has expired, waiting calls fail as
   * `unauthenticated`. They outlast a TypeError, which `fetch` throws without a network.
   */
  token?: () => string | Promise<string>;
}

export interface CallOptions {
  /** Withdraws an unsent request, stops a stream, or ends the wait for an answer. */
  signal?: AbortSignal | undefined;
  /** Takes the place of the client's `retries`. */
  retries?: number | undefined;
}

interface GatewayResponse {
  request_id: string;
  success: boolean;
  result: unknown;
  error: string | null;
  code?: string;
  details?: unknown;
  outcome?: Outcome;
  interrupted?: boolean;
  async: boolean;
  has_more: boolean;
  can_retry: boolean;
}

// phoenix.js has these members, but @types/phoenix does not declare them.
type PhoenixPush = Push & { ref: string; cancelTimeout(): void; cancelRefEvent(): void };
type PhoenixChannel = Channel & {
  socket: Socket;
  rejoinTimer: { reset(): void };
  canPush(): boolean;
  joinRef(): string | null;
  trigger(event: string, payload: unknown, ref: string | null): void;
};
type PhoenixMessage = { topic: string; event: string; payload: unknown; ref: string | null; join_ref?: string | null };

const FIRST_BACKOFF_MS = 200;
const MAX_BACKOFF_MS = 10_000;
const MIN_RENEWAL_PAUSE_MS = 100;
const TOKEN_FETCH_PAUSE_MS = 2_000;
const FAILED_CONNECTS_PER_FETCH = 5;
const MAX_TIMER_MS = 2 ** 31 - 1;

/** Tells whether a string in the value was cut inside a character. The gateway would close the socket for it. */
function hasLoneSurrogate(value: object) {
  try {
    return /\\ud[89a-f]/.test(JSON.stringify(value).replace(/\\\\/g, ""));
  } catch {
    return false; // The socket's own encoder decides.
  }
}

/** One try of a request, from its wait for the join to its last response. */
class Exchange {
  private state: "unsent" | "sent" | "ended" = "unsent";
  private push: PhoenixPush | undefined;
  private hasReply = false;
  private lastResponse: GatewayResponse | undefined;
  private unread: GatewayResponse[] = [];
  private failure: CallError | undefined;
  private wake = () => {};
  private joinTimer: ReturnType<typeof setTimeout> | undefined;
  private readonly dispatcher: Dispatcher;
  private readonly request: object;
  private readonly isStream: boolean;
  readonly id: string;

  constructor(dispatcher: Dispatcher, id: string, request: object, isStream: boolean) {
    this.dispatcher = dispatcher;
    this.id = id;
    this.request = request;
    this.isStream = isStream;
    this.awaitJoin();
  }

  /** Makes it unsent, as it is at first. */
  awaitJoin() {
    this.cancelWaits();
    this.state = "unsent";
    this.joinTimer = setTimeout(() => {
      const { message, cause } = this.dispatcher.whyUnsent();
      this.giveUp(message, "timeout", { cause });
    }, this.dispatcher.timeoutMs);
  }

  hasHeardNothing() {
    return !this.hasReply && !this.lastResponse;
  }

  /** Resolves with the next successful response, or with undefined after the last. Rejects with a CallError. */
  async next(): Promise<GatewayResponse | undefined> {
    while (this.unread.length === 0 && this.state !== "ended")
      await new Promise<void>((resolve) => (this.wake = resolve));
    if (this.unread.length === 0 && this.failure) throw this.failure;
    return this.unread.shift();
  }

  send() {
    const { channel, event, timeoutMs } = this.dispatcher;
    // By this number the gateway knows a copy, which a browser may send with long polling.
    const sequence = Number(channel.socket.makeRef());
    const payload = { ...this.request, request_id: this.id, with_outcome: true, sequence };
    clearTimeout(this.joinTimer);
    if (hasLoneSurrogate(this.request)) {
      const message = "the request has a string that is cut inside a character; toWellFormed() mends it";
      this.giveUp(message, "final", { code: "invalid_argument" });
      return;
    }
    try {
      this.push = channel.push(event, payload, timeoutMs) as PhoenixPush;
    } catch (error) {
      this.giveUp(`the request cannot be encoded: ${String(error)}`, "final");
      return;
    }
    this.state = "sent";
    this.push
      .receive("ok", () => this.onAccepted())
      .receive("error", (reason) => this.onRefused(reason))
      .receive("timeout", () => this.giveUp("the gateway has not replied in time", "timeout"));
  }

  awaitsReply(ref: string | null) {
    return this.push?.ref === ref;
  }

  // An error waits for the reply, which may name an invalid argument.
  onResponse(response: GatewayResponse) {
    this.lastResponse = response;
    if (response.success) {
      this.unread.push(response);
      if (this.isStream ? response.has_more : response.async) this.wake();
      else this.end();
    } else if (this.hasReply) {
      this.end(this.errorOf(response));
    }
  }

  /** Ends the wait for the gateway. An answer that has already come still counts. */
  giveUp(message: string, why: "timeout" | "loss" | "final", facts: ErrorFacts = {}) {
    if (this.state === "ended") return;
    if (this.state === "unsent") {
      this.end(new CallError(message, why !== "final", { ...facts, outcome: "not_run", requestId: this.id }));
    } else if (this.lastResponse?.success === false) {
      this.end(this.errorOf(this.lastResponse));
    } else {
      if (this.isStream && why !== "loss") this.dispatcher.stopStream(this.id);
      const interrupted = this.isStream && why === "loss";
      this.end(new CallError(message, false, { ...facts, outcome: "unknown", requestId: this.id, interrupted }));
    }
  }

  /** Gives up for good, and drops the chunks that have not been read. */
  abort(reason?: unknown) {
    const message = "the request was aborted";
    const facts = { code: "canceled", cause: reason };
    this.giveUp(message, "final", facts);
    if (!this.isStream || this.unread.length === 0) return;
    this.unread = [];
    this.failure ??= new CallError(message, false, { ...facts, outcome: "answered", requestId: this.id });
  }

  // A function of the kind `none` has no response.
  private onAccepted() {
    this.hasReply = true;
    if (!this.lastResponse) this.end();
    else if (!this.lastResponse.success) this.end(this.errorOf(this.lastResponse));
  }

  private onRefused(reason: unknown) {
    const error = typeof reason === "string" ? reason : JSON.stringify(reason);
    this.end(this.errorOf({ outcome: "not_run", ...this.lastResponse, error }));
  }

  private errorOf(response: Partial<GatewayResponse>) {
    const message = response.error ?? "the request failed";
    const seconds = /^Rate limit exceeded\. Please retry after (\d+) seconds/.exec(message)?.[1];
    const retryAfterMs = seconds ? Number(seconds) * 1000 : undefined;
    return new CallError(message, response.can_retry, { ...response, requestId: this.id, retryAfterMs });
  }

  private cancelWaits() {
    clearTimeout(this.joinTimer);
    this.push?.cancelTimeout();
    this.push?.cancelRefEvent();
  }

  private end(failure?: CallError) {
    this.state = "ended";
    this.failure = failure;
    this.cancelWaits();
    this.dispatcher.forget(this);
    this.wake();
  }
}

/**
 * Sends the requests of one channel, and hands each its responses. It pushes only while the channel is joined, because
 * nothing can be taken back from the buffer of phoenix.js.
 */
class Dispatcher {
  readonly channel: PhoenixChannel;
  readonly event: string;
  readonly timeoutMs: number;
  private readonly resultEvent: string;
  private unsent = new Set<Exchange>();
  private readonly sent = new Map<string, Exchange>();
  private readonly idPrefix = `${Math.random().toString(36).slice(2)}-`;
  private count = 0;
  private joinRefusal: string | undefined;
  private handoverListeners: string[] = [];

  constructor(channel: Channel, options: ClientOptions) {
    this.channel = channel as PhoenixChannel;
    this.event = options.event ?? "phoenix_gen_api";
    this.resultEvent = options.resultEvent ?? this.event;
    this.timeoutMs = options.timeoutMs ?? 60_000;
    channel.on(this.resultEvent, (response: GatewayResponse) => this.onResponse(response));
    channel.on("phx_reply", (reply: { status: string; response: unknown }, ref?: string) => {
      if (ref === this.channel.joinRef())
        this.joinRefusal = reply.status === "ok" ? undefined : JSON.stringify(reply.response);
      this.flush();
    });
    channel.onError((error) => (error?.reason === "restart" ? this.followHandover() : this.loseSent("loss")));
    channel.onClose(() => {
      this.loseSent("final");
      this.flush();
    });
  }

  /** Returns an exchange that the next flush() may send. */
  add(request: object, isStream: boolean) {
    const exchange = new Exchange(this, `${this.idPrefix}${++this.count}`, request, isStream);
    this.unsent.add(exchange);
    return exchange;
  }

  flush() {
    this.unsent.forEach((exchange) => {
      if (this.channel.state === "closed") {
        exchange.giveUp("the channel is closed", "final");
      } else if (this.channel.canPush()) {
        this.unsent.delete(exchange);
        this.sent.set(exchange.id, exchange);
        exchange.send();
      }
    });
  }

  forget(exchange: Exchange) {
    this.unsent.delete(exchange);
    this.sent.delete(exchange.id);
  }

  whyUnsent(): { message: string; cause?: unknown } {
    const { socket } = this.channel;
    const cause = renewals.get(socket)?.failure;
    if (socket.isConnected())
      return {
        message: this.joinRefusal ? `the join was refused: ${this.joinRefusal}` : "the channel has not joined in time",
      };
    const more = cause === undefined ? "" : `, and there is no token: ${String(cause)}`;
    return { message: `the socket has not connected in time${more}`, cause };
  }

  /** Fails the requests that wait for a socket which cannot connect, since `token` has thrown this. */
  refuseUnsent(cause: unknown) {
    const facts = { code: "unauthenticated", cause };
    this.unsent.forEach((exchange) => exchange.giveUp(`there is no token: ${String(cause)}`, "final", facts));
  }

  // This goes past the channel, which would hold it back during a handover.
  stopStream(request_id: string) {
    const { socket, topic, state } = this.channel;
    if (!socket.isConnected() || state === "closed") return;
    socket.push({ topic, event: `${this.event}:stop`, payload: { request_id }, ref: socket.makeRef(), join_ref: null });
  }

  // A stop may reach the gateway before its stream has begun, so it is repeated at the acknowledgement.
  private onResponse(response: GatewayResponse) {
    const exchange = this.sent.get(response.request_id);
    const beginsStream = response.has_more && response.result === "init";
    const isOurs = String(response.request_id).startsWith(this.idPrefix);
    if (exchange) exchange.onResponse(response);
    else if (beginsStream && isOurs) this.stopStream(response.request_id);
  }

  // The gateway announces a handover by phx_error, and goes on answering until it closes the socket.
  private followHandover() {
    const { socket } = this.channel;
    this.handoverListeners.push(
      socket.onMessage((message) => this.rescue(message as PhoenixMessage)),
      socket.onMessage((message) => this.takeBackUnread(message as PhoenixMessage)),
      socket.onClose(() => this.loseSent("loss")),
      socket.onOpen(() => this.loseSent("loss")),
    );
  }

  // Once phoenix.js tries to join again, it drops the answers to the earlier join.
  private rescue({ topic, event, payload, ref, join_ref }: PhoenixMessage) {
    const { channel } = this;
    const wasDropped = topic === channel.topic && join_ref && join_ref !== channel.joinRef();
    if (!wasDropped) return;
    if (event === this.resultEvent) this.onResponse(channel.onMessage(event, payload, ref));
    else this.sent.forEach((exchange) => exchange.awaitsReply(ref) && channel.trigger(event, payload, ref));
  }

  // After its last message, the gateway reads nothing. What it has not answered is sent again, in its order.
  private takeBackUnread({ topic, event, payload }: PhoenixMessage) {
    const isLast = topic === "beamgate:handover" && event === "drained";
    if (!isLast || (payload as { topic: string }).topic !== this.channel.topic) return;
    const unread = Array.from(this.sent.values()).filter((exchange) => exchange.hasHeardNothing());
    for (const exchange of unread) {
      this.sent.delete(exchange.id);
      exchange.awaitJoin();
    }
    this.unsent = new Set(unread.concat(Array.from(this.unsent)));
  }

  private loseSent(why: "loss" | "final") {
    if (this.handoverListeners.length > 0) this.channel.socket.off(this.handoverListeners.splice(0));
    this.sent.forEach((exchange) => exchange.giveUp("the channel was lost", why));
  }
}

type TokenSource = NonNullable<ClientOptions["token"]>;

/** The clients of a socket share its renewal, and the newest gives the tokens. */
interface Renewal {
  source: TokenSource;
  /** What the source has thrown at its last call. */
  failure?: unknown;
  readonly dispatchers: Set<Dispatcher>;
}

const renewals = new WeakMap<Socket, Renewal>();

function shareRenewal(dispatcher: Dispatcher, source: TokenSource) {
  const { socket } = dispatcher.channel;
  const running = renewals.get(socket);
  const renewal = running ?? { source, dispatchers: new Set<Dispatcher>() };
  renewal.source = source;
  renewal.dispatchers.add(dispatcher);
  dispatcher.channel.onClose(() => void renewal.dispatchers.delete(dispatcher));
  renewals.set(socket, renewal);
  if (!running) keepTokenFresh(socket, renewal);
}

/** Renews the socket's token whenever half of the time that is left has passed. That also repeats a failed renewal. */
function keepTokenFresh(socket: Socket, renewal: Renewal) {
  const channel = socket.channel("beamgate:token") as PhoenixChannel;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let expiresAt = 0;
  let isExpiryKnown = false;
  let fetchedAt = 0;
  let failedConnects = 0;

  function logFailure(reason: unknown) {
    if (socket.hasLogger()) socket.log("error", "the token is not renewed", reason);
  }

  async function renew() {
    fetchedAt = Date.now();
    failedConnects = 0;
    schedule();
    try {
      const token = await renewal.source();
      renewal.failure = undefined;
      if (channel.canPush()) channel.push("renew", { token }).receive("ok", onTimeLeft).receive("error", logFailure);
    } catch (error) {
      onNoToken(error);
    }
  }

  function onNoToken(error: unknown) {
    const isOffline = error instanceof TypeError;
    const isLockedOut = !socket.isConnected() && isExpiryKnown && Date.now() >= expiresAt;
    renewal.failure = error;
    logFailure(error);
    if (isLockedOut && !isOffline) renewal.dispatchers.forEach((dispatcher) => dispatcher.refuseUnsent(error));
  }

  // A socket without a renewable method lacks the topic. phoenix.js still tries it once on each new connection.
  function onJoinRefused(response: { reason?: string }) {
    logFailure(response);
    if (response.reason === "unmatched topic") channel.rejoinTimer.reset();
  }

  function schedule() {
    const pauseMs = Math.min((expiresAt - Date.now()) / 2, MAX_TIMER_MS);
    clearTimeout(timer);
    if (channel.canPush() && pauseMs >= MIN_RENEWAL_PAUSE_MS) timer = setTimeout(renew, pauseMs);
  }

  function onTimeLeft({ expires_in_ms = 0 }: { expires_in_ms?: number }) {
    expiresAt = Date.now() + expires_in_ms;
    isExpiryKnown = expires_in_ms > 0;
    renewal.failure = undefined;
    failedConnects = 0;
    schedule();
  }

  // A browser does not tell why a connect has failed.
  socket.onError(() => {
    const mayBeRefused = ++failedConnects >= FAILED_CONNECTS_PER_FETCH || Date.now() >= expiresAt;
    if (mayBeRefused && Date.now() - fetchedAt >= TOKEN_FETCH_PAUSE_MS) void renew();
  });
  channel.onError(() => clearTimeout(timer));
  channel.onClose(() => clearTimeout(timer));
  channel.join().receive("ok", onTimeLeft).receive("error", onJoinRefused);
}

/** Calls the listener when one of the signals is aborted, or at once if one is. Returns a function that ends this. */
function onAbort(signals: AbortSignal[], listener: () => void) {
  signals.forEach((signal) => (signal.aborted ? listener() : signal.addEventListener("abort", listener)));
  return () => signals.forEach((signal) => signal.removeEventListener("abort", listener));
}

/** Waits before a retry, or until an abort. The jitter keeps clients that were refused together apart. */
async function backOff(tries: number, error: CallError, signals: AbortSignal[]) {
  const backoffMs = Math.min(FIRST_BACKOFF_MS * 2 ** tries, MAX_BACKOFF_MS) * (0.5 + Math.random() / 2);
  let timer: ReturnType<typeof setTimeout> | undefined;
  let unlisten = () => {};
  await new Promise<void>((resolve) => {
    timer = setTimeout(resolve, Math.min((error.retryAfterMs ?? 0) + backoffMs, MAX_TIMER_MS));
    unlisten = onAbort(signals, () => resolve());
  });
  clearTimeout(timer);
  unlisten();
}

interface StreamOptions {
  /** Ends the stream without an error. */
  stop: AbortSignal;
  /** Whether what its function returns is yielded too. */
  withReturned: boolean;
}

/** Each method may be given the name alone, if the function requires no argument. */
export interface Client<F extends Signatures<F>> {
  call<Name extends NamesWithoutArgs<F, CallKind>>(name: Name): Promise<F[Name]["result"]>;
  /** Calls a function. The promise is rejected with a CallError. A `none` function is only acknowledged. */
  call<Name extends NamesOf<F, CallKind>>(
    name: Name,
    args: F[Name]["args"],
    options?: CallOptions,
  ): Promise<F[Name]["result"]>;

  attempt<Name extends NamesWithoutArgs<F, CallKind>>(name: Name): Promise<Attempt<F[Name]>>;
  /** Calls a function, and returns its error with a type instead of throwing it. */
  attempt<Name extends NamesOf<F, CallKind>>(
    name: Name,
    args: F[Name]["args"],
    options?: CallOptions,
  ): Promise<Attempt<F[Name]>>;

  stream<Name extends NamesWithoutArgs<F, "stream">>(name: Name): Stream<F[Name]["result"]>;
  /** Yields what a stream's function returns, and then each chunk. Leaving the loop, or `return()`, stops it. */
  stream<Name extends NamesOf<F, "stream">>(
    name: Name,
    args: F[Name]["args"],
    options?: CallOptions,
  ): Stream<F[Name]["result"]>;

  chunks<Name extends NamesWithoutArgs<F, "stream">>(name: Name): Stream<Chunk<F[Name]>>;
  /** Is like `stream`, but yields only the chunks. */
  chunks<Name extends NamesOf<F, "stream">>(
    name: Name,
    args: F[Name]["args"],
    options?: CallOptions,
  ): Stream<Chunk<F[Name]>>;
}

export function createClient<F extends Signatures<F>>(channel: Channel, options: ClientOptions = {}) {
  const dispatcher = new Dispatcher(channel, options);
  if (options.token) shareRenewal(dispatcher, options.token);

  // Tries a request once, and yields its result or its chunks.
  async function* tryOnce(request: object, signals: AbortSignal[], stream?: StreamOptions) {
    const exchange = dispatcher.add(request, stream !== undefined);
    const unlisten = onAbort(signals, () => exchange.abort(signals.find((signal) => signal.aborted)?.reason));
    try {
      dispatcher.flush();
      for (let index = 0, response; (response = await exchange.next()); index++) {
        const { result, has_more } = response;
        const isAcknowledgement = index === 0 && response.async;
        const isEmptyEnd = stream && !has_more && result === null;
        if (isAcknowledgement || isEmptyEnd) continue;
        // What a stream's function returns comes first, if at all, inside a response of its own.
        const inner = result as GatewayResponse | null;
        if (!stream || index !== 1 || inner?.request_id !== exchange.id) yield result;
        else if (stream.withReturned) yield inner.result;
      }
    } finally {
      unlisten();
      exchange.abort();
    }
  }

  async function* results(name: PropertyKey, args: object, callOptions: CallOptions, stream?: StreamOptions) {
    const [service, request_type, version] = String(name).split(/[/@]/).map(decodeURIComponent);
    const signals = [callOptions.signal, stream?.stop].filter((signal): signal is AbortSignal => Boolean(signal));
    const retries = callOptions.retries ?? options.retries ?? 0;
    for (let tries = 0; ; tries++) {
      try {
        return yield* tryOnce({ service, request_type, version, args }, signals, stream);
      } catch (error) {
        if (stream?.stop.aborted) return;
        if (!(error instanceof CallError)) throw error;
        const isSafeToRepeat = error.outcome === "not_run";
        if (!isSafeToRepeat || !error.canRetry || tries >= retries) throw error;
        await backOff(tries, error, signals);
      }
    }
  }

  async function lastResult(name: PropertyKey, args: object = {}, callOptions: CallOptions = {}) {
    let last: unknown;
    for await (const result of results(name, args, callOptions)) last = result;
    return last;
  }

  async function resultOrError(name: PropertyKey, args?: object, callOptions?: CallOptions) {
    try {
      return { data: await lastResult(name, args, callOptions) };
    } catch (error) {
      return { error }; // It is always a CallError.
    }
  }

  function openStream(withReturned: boolean, name: PropertyKey, args: object = {}, callOptions: CallOptions = {}) {
    const stop = new AbortController();
    const chunks = results(name, args, callOptions, { stop: stop.signal, withReturned });
    // A generator's own return() would wait for the next chunk.
    const finish = chunks.return.bind(chunks);
    chunks.return = (value) => {
      stop.abort();
      return finish(value);
    };
    return chunks;
  }

  return {
    call: lastResult,
    attempt: resultOrError,
    stream: openStream.bind(undefined, true),
    chunks: openStream.bind(undefined, false),
  } as Client<F>;
}
