// Is only compiled: the types of field errors, of streams that restart, and of the client by HTTP.
import { createHttpClient, type Functions } from "./beamgate.js";

const api = createHttpClient<Functions>("/api", { token: () => localStorage.getItem("token"), fetch });

export async function messages(): Promise<(string | undefined)[]> {
  const { error } = await api.attempt("club/order", { attrs: { title: "tea" } });
  const fields = error?.fieldErrors;
  // @ts-expect-error: there is no such field.
  void fields?.titel;
  // @ts-expect-error: a line has no such field.
  void fields?.["lines.0.week"];
  // @ts-expect-error: only a stream restarts.
  await api.call("club/me", {}, { restart: true });
  return [fields?.title?.[0], fields?.copies?.[0], fields?.["lines.0.day"]?.[0]];
}

export const texts: AsyncIterable<string> = api.chunks("club/follow", {}, { restart: true, onStart: messages });
