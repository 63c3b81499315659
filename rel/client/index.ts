// Lists the client's files, and what users may import. join.awk makes one file of them, in this order.
import "./platform.js";
export {
  CallError,
  type Failure,
  type FieldErrors,
  type FieldIssue,
  type FieldIssues,
  type Outcome,
} from "./errors.js";
export type { CallOptions, Client, LiveOptions, StreamOptions } from "./signatures.js";
import "./transport.js";
import "./live.js";
import "./uploads.js";
import "./client.js";
export { type ClientOptions, createClient } from "./channel.js";
import "./token.js";
export { createHttpClient, type HttpClientOptions } from "./http.js";
export {
  type AdapterInfiniteOptions,
  type AdapterMutationOptions,
  type AdapterOptions,
  type AdapterQueryOptions,
  createQueryAdapter,
  type QueryAdapter,
} from "./tanstack.js";
