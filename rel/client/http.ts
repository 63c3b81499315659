// Calls by HTTP.
import { clientOf } from "./client.js";
import { CallError, type ErrorFacts, errorOfAnswer } from "./errors.js";
import { LiveResults } from "./live.js";
import {
  AbortController,
  type AbortSignal,
  clearTimeout,
  fetch,
  type Fetch,
  type HttpResponse,
  MAX_TIMER_MS,
  onAbort,
  setTimeout,
} from "./platform.js";
import type { CommonOptions, Signatures } from "./signatures.js";
import {
  DEFAULT_TIMEOUT_MS,
  type GatewayRequest,
  type GatewayResponse,
  refuseUnsafeIntegers,
  type StreamMode,
} from "./transport.js";

declare const TextDecoder: new () => { decode(bytes: Uint8Array | undefined, options: { stream: boolean }): string };

/** What the gateway sends when a stream's function has returned. */
interface StreamStart {
  value_follows: boolean;
}

const MAX_SILENCE_MS = 45_000; // A quiet stream by HTTP gets a comment every 15 s.

export interface HttpClientOptions extends CommonOptions {
  /** Gives the bearer token for each request, or nothing for a guest. What it throws counts as in ClientOptions. */
  token?: () => string | null | undefined | Promise<string | null | undefined>;
  /** The longest wait for an answer. It does not limit a stream that has started. */
  timeoutMs?: number;
  /** Takes the place of the global `fetch`. Streams need one whose response has a `body`. */
  fetch?: Fetch;
}

/** One try of a request by HTTP. Its methods throw only CallErrors. */
class HttpExchange {
  private readonly id = Math.random().toString(36).slice(2);
  private readonly connection = new AbortController();
  private isSent = false;
  private failure: CallError | undefined;
  private endWait: (failure: CallError) => void = () => {};
  private readonly options: HttpClientOptions;
  private readonly request: GatewayRequest;
  private readonly isStream: boolean;

  constructor(options: HttpClientOptions, request: GatewayRequest, isStream: boolean) {
    this.options = options;
    this.request = request;
    this.isStream = isStream;
  }

  /** Resolves with a response whose status is a success. */
  async send(baseUrl: string) {
    const { service, request_type, version, background } = this.request;
    const mark = background === "optional" ? "background-optional" : "background";
    const url = `${baseUrl.replace(/\/$/, "")}/${encodeURIComponent(service)}/${encodeURIComponent(request_type)}`;
    const body = this.encodeArgs();
    const token = await this.waitFor(() => this.getToken());
    const headers = {
      "content-type": "application/json",
      accept: this.isStream ? "text/event-stream" : "application/json",
      prefer: `with-outcome, with-start${background ? `, ${mark}` : ""}`,
      "x-request-id": this.id,
      ...(version ? { "api-version": version } : {}),
      ...(token ? { authorization: `Bearer ${token}` } : {}),
    };
    const init = { method: "POST", headers, body, signal: this.connection.signal };
    const response = await this.waitFor(() => {
      this.isSent = true;
      return (this.options.fetch ?? fetch)(url, init);
    });
    if (!response.ok) throw this.refusalOf(response, await this.waitFor(() => response.text()));
    return response;
  }

  async readResult(response: HttpResponse) {
    const text = await this.waitFor(() => response.text());
    const isOnlyAcknowledged = response.status === 202;
    return isOnlyAcknowledged ? undefined : this.parse(text);
  }

  /** Yields the server-sent events before `complete`. The gateway writes the data of each on one line. */
  async *readEvents(response: HttpResponse) {
    let event = "";
    for await (const line of this.readLines(response)) {
      if (this.failure) throw this.failure;
      if (line.startsWith("event: ")) event = line.slice("event: ".length);
      if (!line.startsWith("data: ")) continue;
      const data = this.parse(line.slice("data: ".length));
      if (event === "complete") return;
      if (event === "error") throw this.errorOfEvent(data as HttpError);
      yield { event, data };
    }
    throw this.lose("the connection was lost");
  }

  abort(reason?: unknown) {
    this.fail("the request was aborted", false, { code: "canceled", cause: reason });
  }

  private async *readLines(response: HttpResponse) {
    const reader = response.body?.getReader();
    if (!reader) throw this.fail("this fetch cannot read a stream", false, { code: "unimplemented" });
    const decoder = new TextDecoder();
    for (let rest = ""; ; ) {
      const { done, value } = await this.waitFor(() => reader.read(), MAX_SILENCE_MS);
      if (done) return;
      const lines = decoder.decode(value, { stream: true }).split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? "";
      yield* lines;
    }
  }

  private encodeArgs() {
    try {
      return JSON.stringify(this.request.args);
    } catch (error) {
      throw this.fail(`the request cannot be encoded: ${String(error)}`, false, {});
    }
  }

  private parse(text: string): unknown {
    try {
      return JSON.parse(text);
    } catch (cause) {
      throw this.fail("the answer is no JSON: is the URL that of the gateway's http_api?", false, { cause });
    }
  }

  private async getToken() {
    try {
      return await this.options.token?.();
    } catch (cause) {
      const isOffline = cause instanceof TypeError;
      const code = isOffline ? undefined : "unauthenticated";
      throw this.fail(`there is no token: ${String(cause)}`, isOffline, { code, cause });
    }
  }

  /** Runs a step, unless the exchange has failed. A timeout or an abort ends the wait. */
  private async waitFor<Value>(step: () => Promise<Value>, timeoutMs = this.options.timeoutMs ?? DEFAULT_TIMEOUT_MS) {
    if (this.failure) throw this.failure;
    const timer = setTimeout(() => this.lose("the gateway has not replied in time"), Math.min(timeoutMs, MAX_TIMER_MS));
    try {
      return await new Promise<Value>((resolve, reject) => {
        this.endWait = reject;
        step().then(resolve, reject);
      });
    } catch (cause) {
      throw this.lose("the connection has failed", cause);
    } finally {
      clearTimeout(timer);
    }
  }

  // The gateway names the outcome of each request that has reached its function's checks. A proxy's error has no JSON.
  private refusalOf({ status, headers }: HttpResponse, text: string) {
    const error = httpErrorIn(text) ?? { message: `the server has answered with the status ${status}` };
    const isCutOff = this.isStream && /^the (token has expired|user was disconnected)$/.test(error.message);
    if (isCutOff) return this.errorOfEvent(error);
    const outcome = status < 500 || error.can_retry ? "not_run" : "unknown";
    const retryAfterMs = (status === 429 && Number(headers.get("retry-after")) * 1000) || undefined;
    const unsupported = error.code === "not_found" && !error.outcome; // The channel's `functions` lack it.
    const answer = { outcome, unsupported, ...error, error: error.message, retryAfterMs } as const;
    return errorOfAnswer(answer, this.request, this.id);
  }

  private errorOfEvent(error: HttpError) {
    const interrupted = !error.outcome && (error.code === "unauthenticated" || error.code === "unavailable");
    return errorOfAnswer({ interrupted, ...error, error: error.message }, this.request, this.id);
  }

  private lose(message: string, cause?: unknown) {
    return this.fail(message, !this.isSent, { cause, interrupted: this.isStream && this.isSent });
  }

  /** Closes the connection, and returns the first failure. */
  private fail(message: string, canRetry: boolean, facts: ErrorFacts) {
    const outcome = this.isSent ? "unknown" : "not_run";
    this.failure ??= new CallError(message, canRetry, { ...facts, outcome, requestId: this.id });
    this.endWait(this.failure);
    this.connection.abort();
    return this.failure;
  }
}

type HttpError = Partial<GatewayResponse> & { message: string };

function httpErrorIn(text: string) {
  try {
    const error = JSON.parse(text) as HttpError;
    return typeof error.can_retry === "boolean" ? error : undefined;
  } catch {
    return undefined;
  }
}

/** Returns a client that calls by `fetch`. The URL ends with the gateway's `http_api.path`. */
export function createHttpClient<F extends Signatures<F>>(url: string, options: HttpClientOptions = {}) {
  async function* byHttp(request: GatewayRequest, signals: AbortSignal[], stream?: StreamMode) {
    refuseUnsafeIntegers(request);
    const exchange = new HttpExchange(options, request, stream !== undefined);
    const unlisten = onAbort(signals, () => exchange.abort(signals.find((signal) => signal.aborted)?.reason));
    try {
      const response = await exchange.send(url);
      if (!stream) {
        yield await exchange.readResult(response);
        return;
      }
      let isReturned = false;
      for await (const { event, data } of exchange.readEvents(response)) {
        if (event === "start") await stream.onStart?.();
        else if (stream.withReturned || !isReturned) yield data;
        isReturned = event === "start" && (data as StreamStart).value_follows;
      }
    } finally {
      unlisten();
      exchange.abort();
    }
  }

  // Each request may have the token of another user.
  return clientOf<F>(byHttp, options, new LiveResults(byHttp, { sharesLoops: false }));
}
