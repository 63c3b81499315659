// What the client takes from its platform, and small helpers.

// Browsers and Node.js have these, but a project need not have their types.
export interface AbortSignal {
  readonly aborted: boolean;
  readonly reason?: unknown;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
}
export declare const AbortController: new () => { signal: AbortSignal; abort(): void };
export declare const fetch: Fetch;
export declare function setTimeout(callback: () => void, ms: number): number | object;
export declare function clearTimeout(timer: number | object | undefined): void;

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

export const MAX_TIMER_MS = 2 ** 31 - 1;

/** Calls the listener when one of the signals is aborted, or at once if one is. Returns a function that ends this. */
export function onAbort(signals: AbortSignal[], listener: () => void) {
  signals.forEach((signal) => (signal.aborted ? listener() : signal.addEventListener("abort", listener)));
  return () => signals.forEach((signal) => signal.removeEventListener("abort", listener));
}

/** Waits for that long, or until an abort. */
export async function sleep(ms: number, signals: AbortSignal[]) {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let unlisten = () => {};
  await new Promise<void>((resolve) => {
    timer = setTimeout(resolve, Math.min(ms, MAX_TIMER_MS));
    unlisten = onAbort(signals, () => resolve());
  });
  clearTimeout(timer);
  unlisten();
}

/** Returns how far a time is from now. The clock may have been set back, and nothing should wait for it to catch up. */
export function elapsedMs(since: number) {
  return Math.abs(Date.now() - since);
}

export interface HttpResponse {
  readonly ok: boolean;
  readonly status: number;
  readonly headers: { get(name: string): string | null };
  readonly body?: { getReader(): { read(): Promise<{ done: boolean; value?: Uint8Array | undefined }> } } | null;
  text(): Promise<string>;
}

export type Fetch = (
  url: string,
  init: { method: string; headers: Record<string, string>; body: string },
) => Promise<HttpResponse>;
