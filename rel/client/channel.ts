// Calls by a channel of phoenix.js.
import type { Channel, Push, Socket } from "phoenix";
import { clientOf } from "./client.js";
import { CallError, type ErrorFacts, errorOfAnswer } from "./errors.js";
import { LiveResults } from "./live.js";
import { type AbortSignal, clearTimeout, isObject, MAX_TIMER_MS, onAbort, setTimeout } from "./platform.js";
import type { CommonOptions, Signatures } from "./signatures.js";
import { renewals, shareRenewal } from "./token.js";
import {
  DEFAULT_TIMEOUT_MS,
  type GatewayRequest,
  type GatewayResponse,
  refuseUnsafeIntegers,
  type StreamMode,
} from "./transport.js";

export interface ClientOptions extends CommonOptions {
  /** The channel's `event` in the gateway's configuration. */
  event?: string;
  /** Its `result_event`, if it has one. */
  resultEvent?: string;
  /**
   * The longest wait for the join, and then for the gateway's reply, which includes a sync function's work. The time
   * that a call waits behind earlier calls does not count. For a deadline, pass `AbortSignal.timeout()` as `signal`.
   */
  timeoutMs?: number;
  /**
   * Gives a fresh token, with which the open socket is renewed. It is also called when connects fail, so keep its
   * result for the socket's `params`. If it throws while the last token has expired, waiting calls fail as
   * `unauthenticated`. They outlast a TypeError, which `fetch` throws without a network.
   */
  token?: () => string | Promise<string>;
}

// phoenix.js has these members, but @types/phoenix does not declare them.
type PhoenixPush = Push & { ref: string; cancelTimeout(): void; cancelRefEvent(): void };
export type PhoenixChannel = Channel & {
  socket: Socket & { conn: object; longPollFallbackMs?: number | undefined; fallbackRef?: string | null };
  rejoinTimer: { reset(): void };
  canPush(): boolean;
  joinRef(): string | null;
  trigger(event: string, payload: unknown, ref: string | null): void;
};
type PhoenixMessage = { topic: string; event: string; payload: unknown; ref: string | null; join_ref?: string | null };

/** Tells whether a string in the value was cut inside a character. The gateway would close the socket for it. */
function hasLoneSurrogate(value: object) {
  try {
    return /\\ud[89a-f]/.test(JSON.stringify(value).replace(/\\\\/g, ""));
  } catch {
    return false; // The socket's own encoder decides.
  }
}

/** A queue whose `shift()` takes constant time on average. That of a long array moves all its items. */
class Queue<Item> {
  private newer: Item[] = [];
  private olderReversed: Item[] = [];

  get length() {
    return this.newer.length + this.olderReversed.length;
  }

  push(item: Item) {
    this.newer.push(item);
  }

  shift() {
    if (this.olderReversed.length === 0) [this.olderReversed, this.newer] = [this.newer.reverse(), this.olderReversed];
    return this.olderReversed.pop();
  }
}

const channelLines = new WeakMap<Channel, Line>();

/**
 * The requests of a channel that have had no reply, oldest first. The gateway may run them one after another, so a
 * request's timeout begins at its turn. A request that the page has given up stays here, as it does in the gateway.
 */
class Line {
  private readonly onTurnByRef = new Map<string | undefined, () => void>();

  /** All clients of a channel share its line. */
  static of(channel: Channel) {
    const known = channelLines.get(channel);
    if (known) return known;
    const line = new Line();
    channelLines.set(channel, line);
    channel.on("phx_reply", (_reply: unknown, ref?: string) => line.leave(ref));
    return line;
  }

  enter(ref: string, onTurn: () => void) {
    if (this.onTurnByRef.set(ref, onTurn).size === 1) onTurn();
  }

  clear() {
    this.onTurnByRef.clear();
  }

  private leave(ref: string | undefined) {
    const wasFirst = this.onTurnByRef.keys().next().value === ref;
    if (this.onTurnByRef.delete(ref) && wasFirst) this.onTurnByRef.values().next().value?.();
  }
}

/** One try of a request, from its wait for the join to its last response. */
class Exchange {
  private state: "unsent" | "sent" | "ended" = "unsent";
  private push: PhoenixPush | undefined;
  private hasReply = false;
  private lastResponse: GatewayResponse | undefined;
  private unread = new Queue<GatewayResponse>();
  private failure: CallError | undefined;
  private wake = () => {};
  /** Limits the wait for the join, and later that for the reply. */
  private timer: ReturnType<typeof setTimeout> | undefined;
  private readonly dispatcher: Dispatcher;
  private readonly request: GatewayRequest;
  private readonly isStream: boolean;
  readonly id: string;

  constructor(dispatcher: Dispatcher, id: string, request: GatewayRequest, isStream: boolean) {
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
    this.timer = setTimeout(() => {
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
    const { channel, event, line } = this.dispatcher;
    // By this number the gateway knows a copy, which a browser may send with long polling.
    const sequence = Number(channel.socket.makeRef());
    const payload = { ...this.request, request_id: this.id, with_outcome: true, sequence };
    clearTimeout(this.timer);
    if (hasLoneSurrogate(this.request)) {
      const message = "the request has a string that is cut inside a character; toWellFormed() mends it";
      this.giveUp(message, "final", { code: "invalid_argument" });
      return;
    }
    try {
      this.push = channel.push(event, payload) as PhoenixPush;
    } catch (error) {
      this.giveUp(`the request cannot be encoded: ${String(error)}`, "final");
      return;
    }
    this.state = "sent";
    this.push.cancelTimeout();
    this.push.receive("ok", () => this.onAccepted()).receive("error", (reason) => this.onRefused(reason));
    line.enter(this.push.ref, () => this.onTurn());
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
    this.unread = new Queue();
    this.failure ??= new CallError(message, false, { ...facts, outcome: "answered", requestId: this.id });
  }

  private onTurn() {
    if (this.state !== "sent") return;
    const giveUp = () => this.giveUp("the gateway has not replied in time", "timeout");
    this.timer = setTimeout(giveUp, this.dispatcher.timeoutMs);
  }

  // A function of the kind `none` has no response.
  private onAccepted() {
    clearTimeout(this.timer);
    this.hasReply = true;
    if (!this.lastResponse) this.end();
    else if (!this.lastResponse.success) this.end(this.errorOf(this.lastResponse));
  }

  private onRefused(reason: unknown) {
    const error = typeof reason === "string" ? reason : JSON.stringify(reason);
    this.end(this.errorOf({ outcome: "not_run", ...this.lastResponse, error }));
  }

  private errorOf(response: Partial<GatewayResponse>) {
    return errorOfAnswer(response, this.request, this.id);
  }

  private cancelWaits() {
    clearTimeout(this.timer);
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
export class Dispatcher {
  readonly channel: PhoenixChannel;
  readonly event: string;
  readonly timeoutMs: number;
  readonly line: Line;
  private readonly resultEvent: string;
  private unsent = new Set<Exchange>();
  private readonly sent = new Map<string, Exchange>();
  private readonly idPrefix = `${Math.random().toString(36).slice(2)}-`;
  private count = 0;
  private joinRefusal: string | undefined;
  private hasJoined = false;
  /** The connection whose server does not know the topic. It will refuse each further join too. */
  private unmatchedOn: object | undefined;
  private handoverListeners: string[] = [];

  constructor(channel: Channel, options: ClientOptions) {
    this.channel = channel as PhoenixChannel;
    this.event = options.event ?? "phoenix_gen_api";
    this.resultEvent = options.resultEvent ?? this.event;
    this.timeoutMs = Math.min(options.timeoutMs ?? DEFAULT_TIMEOUT_MS, MAX_TIMER_MS);
    this.line = Line.of(channel);
    channel.on(this.resultEvent, (response: GatewayResponse) => this.onResponse(response));
    channel.on("phx_reply", (reply: { status: string; response: unknown }, ref?: string) => {
      if (ref === this.channel.joinRef()) this.onJoinReply(reply.status === "ok", reply.response);
      this.flush();
    });
    channel.onError((error) => (error?.reason === "restart" ? this.followHandover() : this.loseSent("loss")));
    channel.onClose(() => {
      this.loseSent("final");
      this.flush();
    });
    if (this.channel.canPush()) this.keepWebSocket();
  }

  /** Returns an exchange that the next flush() may send. */
  add(request: GatewayRequest, isStream: boolean) {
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
      } else if (this.isTopicUnmatched()) {
        // A page that has had a gateway may find one again at its next connect.
        exchange.giveUp(this.whyUnsent().message, this.hasJoined ? "timeout" : "final");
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
    if (this.isTopicUnmatched()) {
      const remedy = `Is beamgate running in front of the application, with a channel for ${this.channel.topic}?`;
      return { message: `the join was refused: ${this.joinRefusal}. ${remedy}` };
    }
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

  private onJoinReply(isOk: boolean, response: unknown) {
    const isUnmatched = !isOk && isObject(response) && response["reason"] === "unmatched topic";
    if (isOk) this.keepWebSocket();
    this.hasJoined ||= isOk;
    this.joinRefusal = isOk ? undefined : JSON.stringify(response);
    this.unmatchedOn = isUnmatched ? this.channel.socket.conn : undefined;
  }

  // Once a WebSocket has worked, a failed connect means a restart. phoenix.js would fall back to long polling for good.
  private keepWebSocket() {
    const { socket } = this.channel;
    const isPolling = "pollEndpoint" in socket.conn;
    if (isPolling) return;
    socket.longPollFallbackMs = undefined;
    if (socket.fallbackRef) socket.off([socket.fallbackRef]);
  }

  private isTopicUnmatched() {
    const { socket } = this.channel;
    return socket.isConnected() && socket.conn === this.unmatchedOn;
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
    this.line.clear();
    this.unsent = new Set(unread.concat(Array.from(this.unsent)));
  }

  private loseSent(why: "loss" | "final") {
    if (this.handoverListeners.length > 0) this.channel.socket.off(this.handoverListeners.splice(0));
    this.line.clear();
    this.sent.forEach((exchange) => exchange.giveUp("the channel was lost", why));
  }
}

/** Returns a client that calls by a channel of phoenix.js, which the caller joins. */
export function createClient<F extends Signatures<F>>(channel: Channel, options: ClientOptions = {}) {
  const dispatcher = new Dispatcher(channel, options);
  if (options.token) shareRenewal(dispatcher, options.token);

  async function* byChannel(request: GatewayRequest, signals: AbortSignal[], stream?: StreamMode) {
    refuseUnsafeIntegers(request);
    const exchange = dispatcher.add(stream?.onStart ? { ...request, with_start: true } : request, stream !== undefined);
    const unlisten = onAbort(signals, () => exchange.abort(signals.find((signal) => signal.aborted)?.reason));
    try {
      dispatcher.flush();
      let response = await exchange.next();
      const isAcknowledgement = response?.async;
      if (isAcknowledgement) response = await exchange.next();
      if (response?.started) {
        await stream?.onStart?.();
        response = await exchange.next();
      }
      for (let isFirst = true; response; isFirst = false, response = await exchange.next()) {
        const { result, has_more } = response;
        const isEmptyEnd = stream && !has_more && result === null;
        if (isEmptyEnd) continue;
        // What a stream's function returns comes first, if at all, inside a response of its own.
        const inner = result as GatewayResponse | null;
        if (!stream || !isFirst || inner?.request_id !== exchange.id) yield result;
        else if (stream.withReturned) yield inner.result;
      }
    } finally {
      unlisten();
      exchange.abort();
    }
  }

  return clientOf<F>(byChannel, options, new LiveResults(byChannel, { sharesLoops: true }));
}
