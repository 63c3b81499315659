// Handles the typed errors and named types of shop_types.exs through both generated clients, without a cast.
import createHttpClient from "openapi-fetch";
import { type Channel, Socket } from "phoenix";
import type { paths } from "./api.js";
import { createClient, type Functions, type Schemas } from "./beamgate.js";

export async function byHttp(baseUrl: string, id: number): Promise<string> {
  const api = createHttpClient<paths>({ baseUrl, querySerializer: () => "user_id=ann" });
  const { data, error } = await api.POST("/api/shop/user", { body: { id } });
  if (data) return data.boss?.role ?? data.role;
  if (error.code === "already_exists") return `exists as ${error.details?.id.toFixed()}`;
  if (error.code === "invalid_argument") return `invalid ${Object.keys(error.details ?? {}).join()}`;
  if (error.code === "banned") return "declared";
  // @ts-expect-error: there is no such code.
  return error.code === "no_code" ? "" : error.code;
}

export async function byChannel(channel: Channel, id: number): Promise<string | undefined> {
  const { data, error } = await createClient<Functions>(channel, { event: "api" }).attempt("shop/user", { id });
  if (!error) return data.boss?.role ?? data.role;
  if (error.code === "already_exists") return `exists as ${error.details?.id.toFixed()}`;
  if (error.code === "invalid_argument") return `invalid ${Object.keys(error.details ?? {}).join()}`;
  return error.code === "banned" ? "declared" : error.code;
}

export async function orders(channel: Channel): Promise<number[]> {
  const ids = [];
  for await (const item of createClient<Functions>(channel, { event: "api" }).stream("shop/feed", {}))
    if (item !== "started") ids.push(item.orderId ?? 0);
  for await (const chunk of createClient<Functions>(channel, { event: "api" }).chunks("shop/feed"))
    ids.push(chunk.orderId ?? 0);
  return ids;
}

export async function sorted(channel: Channel): Promise<string> {
  const client = createClient<Functions>(channel, { event: "api" });
  await client.call("shop/all");
  if ((await client.attempt("shop/all")).error?.code === "canceled") return "aborted";
  // @ts-expect-error: this function requires an argument.
  await client.attempt("shop/user");
  // @ts-expect-error: there is no such field.
  await client.call("shop/sort", { order: "asc", by: ["size"], page: { limit: "all" } });
  // @ts-expect-error: there is no such limit.
  await client.call("shop/sort", { order: "asc", by: ["name"], page: { limit: "none" } });
  // @ts-expect-error: there is no such order. The gateway leaves it to the function, which may cast it.
  return client.call("shop/sort", { order: "DESC", by: ["name"], page: { limit: 5 } });
}

export const socketWith = (token: () => string) => new Socket("/socket", { authToken: token as never });

// @ts-expect-error: the encoder hides this field.
export const hash = (user: Schemas["Shop.User"]) => user.password_hash;
