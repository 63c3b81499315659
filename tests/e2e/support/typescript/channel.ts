// Calls the demo and the test services through the output of `beamgate ctl types --client`.
import type { Channel } from "phoenix";
import { CallError, createClient, type Functions } from "./beamgate.js";

export async function useChannel(channel: Channel) {
  const client = createClient<Functions>(channel, { event: "api" });
  const failure = (promise: Promise<unknown>) => promise.catch((e) => e instanceof CallError && e.message);
  const collect = async (items: AsyncIterable<unknown>) => {
    const all = [];
    for await (const item of items) all.push(item);
    return all;
  };

  const sum: number = await client.call("demo/add", { a: 1, b: 2 });
  const latest: number = (await client.call("demo/get_user", { user_id: "1" })).v;
  const older = await client.call("demo/get_user@1.0.0", { user_id: "1" });
  const later: string = await client.call("demo/echo_async", { msg: "later" });
  const none: undefined = await client.call("demo/notify", { msg: "hello" });
  const odd: '"; injected' = await client.call("docs/a%2Fb%40c%20%22%7Bx%7D%22%20%2A%2F%20%C3%A9", {
    '"; é\u2028*/': "x",
  });
  const chunks = await collect(client.stream("demo/countdown", { n: 2 }));
  const completed = await collect(client.stream("user_service/stream_complete", { n: 1 }));
  const errors = [
    await failure(client.call("demo/get_user", { user_id: "0" })),
    await failure(client.call("demo/echo", { msg: "x".repeat(4000) })),
    await failure(collect(client.stream("user_service/stream_error", {}))),
  ];
  return { sum, latest, older, later, none, odd, chunks, completed, errors };
}

export function countdown(channel: Channel) {
  return createClient<Functions>(channel, { event: "api" }).stream("demo/countdown", { n: 100 });
}

export async function mistakes(channel: Channel) {
  const client = createClient<Functions>(channel);
  // @ts-expect-error: there is no such function.
  await client.call("demo/subtract", {});
  // @ts-expect-error: the argument is a number.
  await client.call("demo/add", { a: "1", b: 2 });
  // @ts-expect-error: an argument is missing.
  await client.call("demo/add", { a: 1 });
  // @ts-expect-error: a stream cannot be called.
  await client.call("demo/countdown", { n: 1 });
  // @ts-expect-error: this version has no such field.
  return (await client.call("demo/get_user@1.0.0", { user_id: "1" })).v;
}

export async function withOptions(channel: Channel, signal: AbortSignal) {
  const client = createClient<Functions>(channel, { retries: 2, token: async () => "token" });
  const { error } = await client.attempt("demo/add", { a: 1, b: 2 }, { signal, retries: 0 });
  // @ts-expect-error: there are three outcomes.
  return error?.outcome === "lost" || client.stream("demo/countdown", { n: 1 }, { signal });
}
