// This is a typed client for a joined channel of phoenix.js: `createClient<Functions>(channel)`.
import type { Channel } from "phoenix";

type Signatures<F> = { [Name in keyof F]: { kind: string; args: object; result: unknown } };
type NamesOf<F extends Signatures<F>, Kind> = {
  [Name in keyof F]: F[Name]["kind"] extends Kind ? Name : never;
}[keyof F];

interface GatewayResponse {
  request_id: string;
  success: boolean;
  result: unknown;
  error: string | null;
  code?: string;
  details?: unknown;
  async: boolean;
  has_more: boolean;
  can_retry: boolean;
}

/**
 * A call or a stream has failed. With `canRetry` nothing has run, and the same request may succeed later. It has a
 * `code`, and perhaps `details`, if the gateway has `requests.typed_errors` and has answered.
 */
export class CallError extends Error {
  readonly canRetry: boolean;
  readonly code: string | undefined;
  readonly details: unknown;

  constructor(message: string, canRetry = false, { code, details }: { code?: string; details?: unknown } = {}) {
    super(message);
    this.name = "CallError";
    this.canRetry = canRetry;
    this.code = code;
    this.details = details;
  }
}

/** This is what `attempt` gives for an error. Its `code` tells the type of `details`; a lost channel has none. */
export type Failure<Signature> = Omit<CallError, "code" | "details"> &
  (Signature extends { error: infer Typed } ? Typed | { code: undefined; details?: undefined } : unknown);

export interface ClientOptions {
  /** This is the channel's `event` in the gateway's configuration. */
  event?: string;
  /** This is its `result_event`, if it has one. */
  resultEvent?: string;
  /** The gateway must reply to a request within so many milliseconds; for a sync function that includes its work. */
  timeoutMs?: number;
}

export function createClient<F extends Signatures<F>>(channel: Channel, options: ClientOptions = {}) {
  const { event = "phoenix_gen_api", resultEvent = event, timeoutMs = 60_000 } = options;
  const pending = new Map<string, (item: GatewayResponse | CallError) => void>();
  const prefix = Math.random().toString(36).slice(2);
  let count = 0;

  const failAll = () => pending.forEach((take) => take(new CallError("the channel was lost")));
  channel.on(resultEvent, (response: GatewayResponse) => pending.get(response.request_id)?.(response));
  channel.onError(failAll);
  channel.onClose(failAll);

  // Sends a request and yields its successful responses. They wait for the reply, which names an invalid argument.
  async function* responses(name: PropertyKey, args: object, isStream: boolean) {
    const [service, request_type, version] = String(name).split(/[/@]/).map(decodeURIComponent);
    const request_id = `${prefix}-${++count}`;
    const queue: GatewayResponse[] = [];
    const state: { replied: boolean; ended: boolean; failure?: CallError } = { replied: false, ended: false };
    let wake = () => {};
    const take = (item: GatewayResponse | CallError) => {
      if (item instanceof CallError) state.failure ??= item;
      else queue.push(item);
      wake();
    };
    pending.set(request_id, take);
    try {
      channel
        .push(event, { service, request_type, version, request_id, args }, timeoutMs)
        .receive("ok", () => {
          state.replied = true;
          state.ended = queue.length === 0; // A function of the kind `none` has no response.
          wake();
        })
        .receive("error", (reason) => {
          take(new CallError(typeof reason === "string" ? reason : JSON.stringify(reason), false, queue[0]));
        })
        .receive("timeout", () => take(new CallError("the gateway has not replied in time")));
      while (!state.ended) {
        const response = state.replied ? queue.shift() : undefined;
        if (response) {
          state.ended = !response.success || !(isStream ? response.has_more : response.async);
          if (!response.success)
            throw new CallError(response.error ?? "the request failed", response.can_retry, response);
          yield response;
        } else if (state.failure) {
          throw state.failure;
        } else {
          await new Promise<void>((resolve) => (wake = resolve));
        }
      }
    } finally {
      pending.delete(request_id);
      if (isStream && !state.ended && !state.failure) channel.push(`${event}:stop`, { request_id });
    }
  }

  async function call<Name extends NamesOf<F, "sync" | "async" | "none">>(name: Name, args: F[Name]["args"]) {
    let result: unknown;
    for await (const response of responses(name, args, false)) result = response.result;
    return result as F[Name]["result"];
  }

  return {
    /** Calls a function. The promise is rejected with a CallError. */
    call,

    /** Calls a function, and returns its error with a type instead of throwing it. */
    async attempt<Name extends NamesOf<F, "sync" | "async" | "none">>(
      name: Name,
      args: F[Name]["args"],
    ): Promise<{ data: F[Name]["result"]; error?: undefined } | { data?: undefined; error: Failure<F[Name]> }> {
      try {
        return { data: await call(name, args) };
      } catch (error) {
        return { error: error as Failure<F[Name]> }; // `call` throws nothing else.
      }
    },

    /** Yields what a stream's function returns, and then each chunk. Leaving the loop stops the stream. */
    async *stream<Name extends NamesOf<F, "stream">>(name: Name, args: F[Name]["args"]) {
      let seen = 0;
      for await (const { result, has_more } of responses(name, args, true)) {
        // The first response is an acknowledgement, and a stream may end with an empty one.
        if (seen++ === 0 || (!has_more && result === null)) continue;
        yield (seen === 2 ? (result as GatewayResponse).result : result) as F[Name]["result"];
      }
    },
  };
}
