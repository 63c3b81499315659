// Calls the demo through openapi-fetch and the types that openapi-typescript has made of the gateway's document.
import createClient from "openapi-fetch";
import type { paths } from "./api.js";

export async function useHttp(baseUrl: string) {
  const api = createClient<paths>({ baseUrl, querySerializer: () => "user_id=ann" });
  const sum: number | undefined = (await api.POST("/api/demo/add", { body: { a: 1, b: 2 } })).data;
  const name: string | undefined = (await api.POST("/api/demo/list_users")).data?.[0]?.name;
  const mine: Record<string, number> | undefined = (await api.POST("/api/docs/mine")).data;
  const code: string | undefined = (await api.POST("/api/demo/echo", { body: { msg: "x".repeat(4000) } })).error?.code;
  const oddPath = "/api/docs/a%2Fb%40c%20%22%7Bx%7D%22%20%2A%2F%20%C3%A9";
  const odd = await api.POST(oddPath, { body: { '"; é\u2028*/': "x" } });
  return { sum, name, mine, code, odd: odd.data };
}

export async function mistakes(baseUrl: string) {
  const api = createClient<paths>({ baseUrl });
  // @ts-expect-error: the argument is a number.
  await api.POST("/api/demo/add", { body: { a: "1", b: 2 } });
  // @ts-expect-error: there is no such function.
  await api.POST("/api/demo/subtract");
}
