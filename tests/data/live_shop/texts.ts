// What the pages of live_phoenix.test.js show.
export const titles = (posts: readonly { title: string | null }[]) => `[${posts.map(({ title }) => title).sort()}]`;

type Result<Data> = { data: Data | undefined; error: { message: string; code?: unknown } | null; failureReason: unknown };

export function describe<Data>({ data, error, failureReason }: Result<Data>, show: (data: Data) => string | null) {
  if (data === undefined) return error ? `failed: ${error.code}` : "loading";
  return `${show(data)}${failureReason ? " stale" : ""}`;
}
