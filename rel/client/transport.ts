// What calls by a channel and by HTTP have in common.
import { CallError, type FieldIssue, type Outcome } from "./errors.js";
import { type AbortSignal, sleep } from "./platform.js";
import type { Stream } from "./signatures.js";

export interface GatewayRequest {
  service: string;
  request_type: string;
  version: string | undefined;
  args: object;
  with_start?: boolean;
  /**
   * Says that no person has asked for the request, so that it gives way to other requests. The gateway declines an
   * optional one unless its user is well below all rate limits.
   */
  background?: true | "optional";
}

export interface GatewayResponse {
  request_id: string;
  success: boolean;
  result: unknown;
  error: string | null;
  code?: string;
  details?: unknown;
  issues?: (Omit<FieldIssue, "params"> & { path: string; params?: FieldIssue["params"] })[];
  outcome?: Outcome;
  interrupted?: boolean;
  unsupported?: boolean;
  started?: boolean;
  async: boolean;
  has_more: boolean;
  can_retry: boolean;
}

export const DEFAULT_TIMEOUT_MS = 60_000;
const FIRST_BACKOFF_MS = 200;
export const MAX_BACKOFF_MS = 10_000;

/** Throws for an integer that JavaScript may have rounded, since as an id it would name another record. */
export function refuseUnsafeIntegers({ args }: GatewayRequest) {
  let unsafeKey: string | undefined;
  try {
    JSON.stringify(args, (key, value: unknown) => {
      const size = typeof value === "number" ? Math.abs(value) : 0;
      if (size > Number.MAX_SAFE_INTEGER && size <= 2 ** 64) unsafeKey ??= key;
      return value;
    });
  } catch {
    return; // The transport tells the page what cannot be encoded.
  }
  if (unsafeKey === undefined) return;
  const message = `the integer at "${unsafeKey}" is too large to be exact in JavaScript; type it as a string`;
  throw new CallError(message, false, { code: "invalid_argument", outcome: "not_run" });
}

/** Waits before a retry. The jitter keeps clients that were refused together apart. */
export function backOff(tries: number, error: CallError, signals: AbortSignal[]) {
  const backoffMs = Math.min(FIRST_BACKOFF_MS * 2 ** tries, MAX_BACKOFF_MS) * (0.5 + Math.random() / 2);
  return sleep((error.retryAfterMs ?? 0) + backoffMs, signals);
}

export interface StreamMode {
  /** Ends the stream without an error. */
  stop: AbortSignal;
  /** Whether what its function returns is yielded too. */
  withReturned: boolean;
  onStart?: () => unknown;
}

/** Tries a request once, and yields its result or its chunks. */
export type Transport = (request: GatewayRequest, signals: AbortSignal[], stream?: StreamMode) => Stream<unknown>;
