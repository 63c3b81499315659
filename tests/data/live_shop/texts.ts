// What the pages of live_phoenix.test.js show.
export const titles = (posts: readonly { title: string | null }[]) => `[${posts.map(({ title }) => title).sort()}]`;

type Result = { data: unknown; error: { message: string; code?: unknown } | null; failureReason: unknown };
type Show<Of extends Result> = (data: NonNullable<Of["data"]>) => string | null;

export function describe<Of extends Result>({ data, error, failureReason }: Of, show: Show<Of>) {
  if (!data) return error ? `failed: ${error.code}` : "loading";
  return `${show(data)}${failureReason ? " stale" : ""}`;
}
