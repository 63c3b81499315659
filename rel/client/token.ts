// Renews the token of an open socket.
import type { Socket } from "phoenix";
import { type ClientOptions, Dispatcher, type PhoenixChannel } from "./channel.js";
import { clearTimeout, MAX_TIMER_MS, setTimeout } from "./platform.js";

const MIN_RENEWAL_PAUSE_MS = 100;
const TOKEN_FETCH_PAUSE_MS = 2_000;
const FAILED_CONNECTS_PER_FETCH = 5;

type TokenSource = NonNullable<ClientOptions["token"]>;

/** The clients of a socket share its renewal, and the newest gives the tokens. */
interface Renewal {
  source: TokenSource;
  /** What the source has thrown at its last call. */
  failure?: unknown;
  readonly dispatchers: Set<Dispatcher>;
}

export const renewals = new WeakMap<Socket, Renewal>();

export function shareRenewal(dispatcher: Dispatcher, source: TokenSource) {
  const { socket } = dispatcher.channel;
  const running = renewals.get(socket);
  const renewal = running ?? { source, dispatchers: new Set<Dispatcher>() };
  renewal.source = source;
  renewal.dispatchers.add(dispatcher);
  dispatcher.channel.onClose(() => void renewal.dispatchers.delete(dispatcher));
  renewals.set(socket, renewal);
  if (!running) keepTokenFresh(socket, renewal);
}

/** Renews the socket's token whenever half of the time that is left has passed. That also repeats a failed renewal. */
function keepTokenFresh(socket: Socket, renewal: Renewal) {
  const channel = socket.channel("beamgate:token") as PhoenixChannel;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let expiresAt = 0;
  let isExpiryKnown = false;
  let fetchedAt = 0;
  let failedConnects = 0;

  function logFailure(reason: unknown) {
    if (socket.hasLogger()) socket.log("error", "the token is not renewed", reason);
  }

  async function renew() {
    fetchedAt = Date.now();
    failedConnects = 0;
    schedule();
    try {
      const token = await renewal.source();
      renewal.failure = undefined;
      if (channel.canPush()) channel.push("renew", { token }).receive("ok", onTimeLeft).receive("error", logFailure);
    } catch (error) {
      onNoToken(error);
    }
  }

  function onNoToken(error: unknown) {
    const isOffline = error instanceof TypeError;
    const isLockedOut = !socket.isConnected() && isExpiryKnown && Date.now() >= expiresAt;
    renewal.failure = error;
    logFailure(error);
    if (isLockedOut && !isOffline) renewal.dispatchers.forEach((dispatcher) => dispatcher.refuseUnsent(error));
  }

  // A socket without a renewable method lacks the topic. phoenix.js still tries it once on each new connection.
  function onJoinRefused(response: { reason?: string }) {
    logFailure(response);
    if (response.reason === "unmatched topic") channel.rejoinTimer.reset();
  }

  function schedule() {
    const pauseMs = Math.min((expiresAt - Date.now()) / 2, MAX_TIMER_MS);
    clearTimeout(timer);
    if (channel.canPush() && pauseMs >= MIN_RENEWAL_PAUSE_MS) timer = setTimeout(renew, pauseMs);
  }

  function onTimeLeft({ expires_in_ms = 0 }: { expires_in_ms?: number }) {
    expiresAt = Date.now() + expires_in_ms;
    isExpiryKnown = expires_in_ms > 0;
    renewal.failure = undefined;
    failedConnects = 0;
    schedule();
  }

  // A browser does not tell why a connect has failed.
  socket.onError(() => {
    const mayBeRefused = ++failedConnects >= FAILED_CONNECTS_PER_FETCH || Date.now() >= expiresAt;
    if (mayBeRefused && Date.now() - fetchedAt >= TOKEN_FETCH_PAUSE_MS) void renew();
  });
  channel.onError(() => clearTimeout(timer));
  channel.onClose(() => clearTimeout(timer));
  channel.join().receive("ok", onTimeLeft).receive("error", onJoinRefused);
}
