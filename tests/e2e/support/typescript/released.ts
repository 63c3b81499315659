// Is only compiled, with the last release's client and with today's: code that names the client's types.
import type { CallError, CallOptions, Client, ClientOptions, Failure } from "./beamgate.js";

type Refusal = { code: "not_found"; details: unknown };
interface Shop {
  get: { kind: "sync"; args: { id: number }; result: string; error: Refusal };
  find: { kind: "sync"; args: { name: string }; result: string; error: Refusal };
  feed: { kind: "stream"; args: { id: number }; result: string };
}

const facts = { canRetry: false, requestId: "1", interrupted: false, retryAfterMs: undefined, details: undefined };
export const error: CallError = { ...facts, name: "", message: "", outcome: "answered", code: undefined };
export const failure: Failure<Shop["get"]> = { ...error, code: "not_found" };
export const options: ClientOptions = { retries: 1, token: () => "" };

export async function failures(client: Client<Shop>, callOptions: CallOptions) {
  client.stream("feed", { id: 1 }, callOptions);
  let last = (await client.attempt("get", { id: 1 })).error;
  last ??= (await client.attempt("find", { name: "" })).error;
  const ofAny: Failure<Shop["get" | "find"]> | undefined = last;
  const untyped: Failure<unknown> | undefined = last;
  const thrown: CallError | undefined = last?.code === "not_found" ? last : undefined;
  return [ofAny, untyped, thrown];
}

export function textOf<Name extends keyof Shop>(failure: Failure<Shop[Name]>): string {
  return failure.message;
}
