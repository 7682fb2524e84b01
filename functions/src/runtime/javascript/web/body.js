// What `Request` and `Response` have in common: headers and a body. Unlike in Node.js, only a stream cannot be read twice.
const { isBytes, view, asBytes, asText, concat } = require("../node/bytes.js");
const { located } = require("../node/pending.js");
const { Headers } = require("./headers.js");
const { URLSearchParams } = require("./url.js");

/** @typedef {InstanceType<typeof import("./stream.js").ReadableStream>} Stream */
/** @typedef {Uint8Array | Stream | null} Source */

/** Returns a body's content and its default content type. @param {any} body @returns {[Source, string?]} */
function extract(body) {
  if (body === null || body === undefined) return [null];
  if (isBytes(body)) return [view(body).slice()];
  if (body instanceof URLSearchParams) return [asBytes(body), "application/x-www-form-urlencoded;charset=UTF-8"];
  if (typeof body === "object") {
    const { Blob, FormData, bytesOf, toMultipart } = require("./blob.js");
    const { ReadableStream } = require("./stream.js");
    if (body instanceof Blob) return [bytesOf(body), body.type];
    if (body instanceof FormData) return toMultipart(body);
    if (body[Symbol.asyncIterator]) return [body instanceof ReadableStream ? body : ReadableStream.from(body)];
    // Node.js would send "[object Object]".
    if (body.toString === Object.prototype.toString || !body.toString) throw new TypeError("`body` is an object: write `body: JSON.stringify(…)`");
  }
  return [asBytes(body), "text/plain;charset=UTF-8"];
}

class Body {
  #source;
  /** @type {InstanceType<typeof import("./headers.js").Headers>} */
  #headers;
  #isUsed = false;

  /** @param {unknown} body @param {unknown} headers */
  constructor(body, headers) {
    const [source, type] = extract(body);
    this.#source = source;
    this.#headers = new Headers(headers);
    if (type && !this.#headers.has("content-type")) this.#headers.set("content-type", type);
  }

  /** Takes the content out of a request or response, or a copy of it. @param {Body} body @returns {Source} */
  static take(body, isCopy = false) {
    let source = body.#source;
    if (body.bodyUsed && !isBytes(source)) throw new TypeError("the body's stream has already been read");
    if (!isCopy) body.#isUsed = source !== null;
    else if (source && !isBytes(source)) [body.#source, source] = source.tee();
    return source;
  }

  /** @param {Body} body */
  static async read(body) {
    const source = Body.take(body);
    if (!source || isBytes(source)) return source ?? new Uint8Array();
    const chunks = [];
    for await (const chunk of source) chunks.push(asBytes(chunk));
    return concat(chunks);
  }

  get headers() {
    return this.#headers;
  }
  get bodyUsed() {
    return this.#isUsed || (this.#source !== null && "locked" in this.#source && this.#source.locked);
  }
  get body() {
    const source = this.#source;
    if (!(source instanceof Uint8Array)) return source;
    const chunks = this.#isUsed || source.length === 0 ? [] : [source.slice()];
    // After `clone`, only the copy that is read counts as used.
    const use = () => (this.#isUsed ||= this.#source === stream);
    const pull = (/** @type {any} */ controller) => {
      use();
      chunks.forEach(controller.enqueue);
      controller.close();
    };
    /** @type {Stream} */
    const stream = new (require("./stream.js").ReadableStream)({ pull, cancel: use });
    return (this.#source = stream);
  }

  /** @template T @param {(bytes: Uint8Array) => T} convert */
  #as(convert) {
    return located(async () => convert(await Body.read(this)))();
  }
  text() {
    return this.#as((bytes) => asText(bytes).replace(/^\uFEFF/, ""));
  }
  json() {
    return this.#as((bytes) => JSON.parse(asText(bytes).replace(/^\uFEFF/, "")));
  }
  bytes() {
    return this.#as((bytes) => bytes.slice());
  }
  arrayBuffer() {
    return this.#as((bytes) => bytes.slice().buffer);
  }
  blob() {
    return this.#as((bytes) => new (require("./blob.js").Blob)([bytes], { type: this.#headers.get("content-type")?.replace(/;\s+/g, ";") }));
  }
  formData() {
    const { FormData, fromMultipart } = require("./blob.js");
    const type = this.#headers.get("content-type") ?? "";
    return this.#as((bytes) => {
      if (/^multipart\/form-data/i.test(type)) return fromMultipart(bytes, type);
      if (!/^application\/x-www-form-urlencoded/i.test(type)) throw new TypeError(`the body is not a form: its content type is "${type}"`);
      const form = new FormData();
      for (const [name, value] of new URLSearchParams(asText(bytes))) form.append(name, value);
      return form;
    });
  }
}

module.exports = { Body };
