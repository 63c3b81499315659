// A client of HTTP/2 that writes each POST at once. That of Node.js queues a request, and fails it if a GOAWAY comes
// first; version 18 then resets a stream that it never opened, which is an error of the whole connection.
"use strict";
const tls = require("node:tls");

const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE] = [0, 1, 3, 4, 6, 7, 8];
const [END_STREAM, ACK, END_HEADERS] = [1, 1, 4];
// Indexes in HPACK's static table, and the bits of a field that takes all or only its name from there.
const [AUTHORITY, METHOD_POST, PATH, SCHEME_HTTPS, STATUS_200, CONTENT_LENGTH] = [1, 3, 4, 7, 8, 28];
const [INDEXED, LITERAL] = [0x80, 0x40];
const HEAD_BYTES = 9;

const literal = (name, value) => [LITERAL | name, value.length, ...Buffer.from(value)];

class Http2Poster {
  isGoingAway = false;
  #nextId = 1;
  #open = new Map();
  #input = Buffer.alloc(0);

  constructor(port, ca, onGoaway) {
    this.onGoaway = onGoaway;
    this.socket = tls.connect({ port, ca, host: "127.0.0.1", servername: "localhost", ALPNProtocols: ["h2"] });
    this.socket.on("data", (data) => this.#read(data)).on("error", (error) => (this.error = error));
    this.socket.on("close", () => {
      this.isGoingAway = true;
      for (const { resolve } of this.#open.values()) resolve(`closed: ${this.error ?? "without an answer"}`);
    });
    this.socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    this.#send(SETTINGS, 0, 0, []);
    this.#send(WINDOW_UPDATE, 0, 0, [0x40, 0, 0, 0]);
  }

  // Resolves with 200 after a whole response with that status, else with a text.
  post(target) {
    const id = (this.#nextId += 2) - 2;
    const named = [...literal(PATH, target), ...literal(AUTHORITY, "localhost"), ...literal(CONTENT_LENGTH, "1")];
    this.#send(HEADERS, END_HEADERS, id, [INDEXED | METHOD_POST, INDEXED | SCHEME_HTTPS, ...named]);
    this.#send(DATA, END_STREAM, id, Buffer.from("x"));
    return new Promise((resolve) => this.#open.set(id, { resolve })).finally(() => this.#open.delete(id));
  }

  #send(type, flags, id, payload) {
    const head = Buffer.from([0, 0, payload.length, type, flags, 0, 0, 0, 0]);
    head.writeUInt32BE(id, 5);
    this.socket.write(Buffer.concat([head, Buffer.from(payload)]));
  }

  #read(data) {
    let input = Buffer.concat([this.#input, data]);
    while (input.length >= HEAD_BYTES && input.length >= HEAD_BYTES + input.readUIntBE(0, 3)) {
      const end = HEAD_BYTES + input.readUIntBE(0, 3);
      this.#take(input[3], input[4], this.#open.get(input.readUInt32BE(5)), input.subarray(HEAD_BYTES, end));
      input = input.subarray(end);
    }
    this.#input = input;
  }

  #take(type, flags, stream, payload) {
    if (type === SETTINGS && !(flags & ACK)) this.#send(SETTINGS, ACK, 0, []);
    if (type === PING) this.#send(PING, ACK, 0, payload);
    if (type === GOAWAY && !this.isGoingAway) this.onGoaway();
    this.isGoingAway ||= type === GOAWAY;
    if (!stream) return;
    if (type === RST_STREAM) stream.resolve(`reset with ${payload.readUInt32BE(0)}`);
    if (type === HEADERS) stream.status = payload[0] === (INDEXED | STATUS_200) ? 200 : payload.toString("hex");
    if ((type === HEADERS || type === DATA) && flags & END_STREAM) stream.resolve(stream.status);
  }
}

module.exports = { Http2Poster };
