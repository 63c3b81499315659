// Handles the typed errors and named types of shop_types.exs through both generated clients, without a cast.
import createHttpClient from "openapi-fetch";
import type { Channel } from "phoenix";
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
  return ids;
}

// @ts-expect-error: the encoder hides this field.
export const hash = (user: Schemas["Shop.User"]) => user.password_hash;
