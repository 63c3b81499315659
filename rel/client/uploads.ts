// Calls that have a file among their arguments.
import { CallError, fileDescriptions } from "./errors.js";
import { type AbortSignal, fetch, isObject, onAbort } from "./platform.js";
import type { CallOptions } from "./signatures.js";

declare const XMLHttpRequest: (new () => UploadRequest) | undefined;
declare function btoa(bytes: string): string;

const MAX_UPLOADS = 3;
const MAX_INLINE_UPLOADS = 8;
const MAX_INLINE_BYTES = 65_536;
const BYTES_PER_SPREAD = 8_192; // A function takes only so many arguments.

/** A File or a Blob. */
interface UploadFile {
  readonly name?: string;
  readonly type: string;
  readonly size: number;
  arrayBuffer(): Promise<ArrayBuffer>;
}

interface UploadAnswer {
  /** It is 0 if the connection has failed. */
  readonly status: number;
  readonly responseText: string;
}

/** The parts of XMLHttpRequest that an upload uses. */
interface UploadRequest extends UploadAnswer {
  readonly upload: { onprogress: (event: { loaded: number }) => void };
  onloadend: () => void;
  open(method: string, url: string): void;
  setRequestHeader(name: string, value: string): void;
  send(body: UploadFile): void;
  abort(): void;
}

// With a file's own type, such as JSON, the endpoint's Plug.Parsers might take the body.
const UPLOAD_TYPE = "application/octet-stream";

export function isFile(value: unknown): value is UploadFile {
  return ["[object File]", "[object Blob]"].includes(Object.prototype.toString.call(value));
}

/** A browser's `fetch` does not tell the progress of an upload. */
async function putWithProgress(request: UploadRequest, url: string, file: UploadFile, options: CallOptions) {
  request.upload.onprogress = ({ loaded }) => loaded < file.size && options.onProgress?.(loaded, file.size);
  request.open("PUT", url);
  request.setRequestHeader("content-type", UPLOAD_TYPE);
  request.send(file);
  const ended = new Promise<void>((resolve) => (request.onloadend = resolve));
  const unlisten = onAbort(options.signal ? [options.signal] : [], () => request.abort());
  await ended;
  unlisten();
  return request;
}

async function putByFetch(url: string, file: UploadFile, { signal }: CallOptions): Promise<UploadAnswer> {
  const init = { method: "PUT", headers: { "content-type": UPLOAD_TYPE }, body: file as never, signal };
  try {
    const response = await fetch(url, init);
    return { status: response.status, responseText: await response.text() };
  } catch {
    return { status: 0, responseText: "" };
  }
}

function uploadError(code: string, message: string, cause?: unknown) {
  return new CallError(message, code === "unavailable", { code, outcome: "not_run", cause });
}

/** The errors of uploads whose server has gone, as in a deploy. Another one may take the file. */
const lostUploads = new WeakSet<object>();

function lostUploadError(message: string) {
  const error = uploadError("unavailable", message);
  lostUploads.add(error);
  return error;
}

/** Sends the file's bytes, and resolves with their receipt. */
async function putFile(url: string, file: UploadFile, options: CallOptions) {
  const { status, responseText } =
    typeof XMLHttpRequest === "undefined"
      ? await putByFetch(url, file, options)
      : await putWithProgress(new XMLHttpRequest(), url, file, options);
  const origin = url.split("/", 3).join("/");
  const failed = `the upload has failed with the status ${status}`;
  if (options.signal?.aborted) throw uploadError("canceled", "the request was aborted", options.signal.reason);
  if (status === 0) throw lostUploadError(`the upload's connection to ${origin} has failed`);
  if (status === 404) throw uploadError("unimplemented", "the endpoint lacks `plug Beamgate.Files`");
  if (status === 413) throw uploadError("invalid_argument", "the file is too large for a proxy on its way");
  if (status === 502 || status === 503) throw lostUploadError(failed);
  if (status !== 200) throw uploadError("unavailable", failed);
  options.onProgress?.(file.size, file.size);
  return responseText;
}

async function base64Of(file: UploadFile) {
  const read = await file.arrayBuffer().catch((cause: unknown) => {
    throw uploadError("unavailable", `the file cannot be read: ${String(cause)}`, cause);
  });
  const bytes = new Uint8Array(read);
  let text = "";
  for (let at = 0; at < bytes.length; at += BYTES_PER_SPREAD)
    text += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + BYTES_PER_SPREAD));
  return btoa(text);
}

/** Tells whether the file's bytes may be why a call was refused, as by a limit on requests. */
function mayRefuseData(error: unknown, key: string) {
  if (!(error instanceof CallError) || error.outcome !== "not_run" || error.canRetry) return false;
  if (error.code !== "invalid_argument" && error.code !== undefined) return false;
  return !isObject(error.details) || key in error.details;
}

/** Returns the URL at which an error asks for a file's bytes, and who may send them. Throws any other error. */
function uploadGrantOf(error: unknown) {
  const isAsked = error instanceof CallError && error.code === "failed_precondition" && error.outcome === "not_run";
  const details: Record<string, unknown> = isAsked && isObject(error.details) ? error.details : {};
  const { upload_url: url, uploader } = details;
  if (typeof url !== "string") throw error;
  return { url, uploader };
}

/** Returns a copy of the arguments as they are sent. A form that changes must not send its file to another record. */
function snapshotOf(args: object) {
  try {
    return JSON.parse(JSON.stringify(args)) as object;
  } catch (error) {
    throw new CallError(`the request cannot be encoded: ${String(error)}`, false, { outcome: "not_run" });
  }
}

/** One call that has a file. */
export class Upload {
  private readonly others: object;
  private readonly key: string;
  private readonly file: UploadFile;
  private readonly call: (args: object) => unknown;
  readonly options: CallOptions;

  constructor(args: object, key: string, file: UploadFile, options: CallOptions, call: (args: object) => unknown) {
    this.others = snapshotOf({ ...args, [key]: null });
    this.key = key;
    this.file = file;
    this.options = options;
    this.call = call;
  }

  isSmall() {
    return this.file.size <= MAX_INLINE_BYTES;
  }

  /** Calls with the bytes. Resolves with undefined if the upload has to go by a PUT instead. */
  async inOneCall() {
    const data = await base64Of(this.file);
    this.options.onProgress?.(this.file.size, this.file.size);
    try {
      return { result: await this.callWith({ data }) };
    } catch (error) {
      if (mayRefuseData(error, this.key)) return undefined;
      throw error;
    }
  }

  /**
   * Calls with the file's description. If the call is admitted, sends the bytes, and calls again with the receipt.
   * It starts once more if the bytes are lost. `checkUser` throws if the socket has got another user meanwhile.
   */
  async byPut(checkUser: (uploader: unknown) => void) {
    let first: { uploader: unknown } | undefined;
    const sendAndCall = async (asked: unknown) => {
      const { url, uploader } = uploadGrantOf(asked);
      checkUser(uploader);
      first ??= { uploader };
      if (uploader !== first.uploader) throw uploadError("unavailable", "the user has changed during the upload");
      const receipt = await putFile(url, this.file, this.options);
      return this.callWith({ receipt }).catch((error: unknown) => {
        uploadGrantOf(error);
        throw lostUploadError("the uploaded file is gone");
      });
    };
    const start = () => this.callWith({}).catch(sendAndCall);
    try {
      return await start();
    } catch (error) {
      if (isObject(error) && lostUploads.has(error)) return start();
      throw error;
    }
  }

  // A form names a Blob in the same way.
  private async callWith(more: { data?: string; receipt?: string }) {
    const { name = "blob", type, size } = this.file;
    const description = { name, type, size, ...more };
    fileDescriptions.add(description);
    return this.call({ ...this.others, [this.key]: description });
  }
}

/**
 * Runs the uploads of one client. Only a few PUTs run at once, since a node holds eight files for a user, and a URL
 * could expire in the browser's own queue. A crowd of small files waits there too, so that it holds up no other call.
 */
export class Uploads {
  private inline = 0;
  private running = 0;
  private readonly waiting = new Set<() => void>();
  /** Names the user of the last upload that began at once. Those that wait behind it must have that user too. */
  private queue: { uploader?: unknown } = {};

  async run(upload: Upload) {
    if (!upload.isSmall() || this.inline >= MAX_INLINE_UPLOADS) return this.runInTurn(upload);
    this.inline++;
    const answer = await upload.inOneCall().finally(() => this.inline--);
    return answer ? answer.result : this.runInTurn(upload);
  }

  private async runInTurn(upload: Upload) {
    const { signal } = upload.options;
    const mustWait = this.running >= MAX_UPLOADS;
    if (!mustWait) this.queue = {};
    const { queue } = this;
    while (this.running >= MAX_UPLOADS && !signal?.aborted) await this.awaitEnd(signal);
    this.running++;
    try {
      return await upload.byPut((uploader) => {
        queue.uploader ??= uploader;
        if (mustWait && uploader !== queue.uploader)
          throw uploadError("unavailable", "the user has changed while the upload waited");
      });
    } finally {
      this.running--;
      this.waiting.forEach((wake) => wake());
      this.waiting.clear();
    }
  }

  /** Waits until an upload has ended, or until an abort. */
  private async awaitEnd(signal: AbortSignal | undefined) {
    let unlisten = () => {};
    await new Promise<void>((wake) => {
      this.waiting.add(wake);
      unlisten = onAbort(signal ? [signal] : [], () => wake());
    });
    unlisten();
  }
}
