// `Blob`, `File` and `FormData`, and the multipart format.
const { asBytes, asText, concat, fromCodes } = require("../node/bytes.js");
const host = require("../node/host.js");
const { Pairs, withPair } = require("./url.js");

/** @type {WeakMap<object, Uint8Array<ArrayBuffer>>} */
const contents = new WeakMap();
const bytesOf = (/** @type {Blob} */ blob) => /** @type {Uint8Array<ArrayBuffer>} */ (contents.get(blob));

class Blob {
  #type;
  /** @param {Iterable<unknown>} [parts] @param {{type?: string}} [options] */
  constructor(parts = [], { type = "" } = {}) {
    if (typeof parts !== "object") throw require("../node/errors.js").invalidType("parts", "an array", parts);
    contents.set(this, concat([...parts].map((part) => (part instanceof Blob ? bytesOf(part) : asBytes(part)))));
    this.#type = /[^ -~]/.test(type) ? "" : String(type).toLowerCase();
  }
  get size() {
    return bytesOf(this).length;
  }
  get type() {
    return this.#type;
  }
  /** @param {number} [start] @param {number} [end] @param {string} [type] */
  slice(start, end, type) {
    return new Blob([bytesOf(this).subarray(start, end)], { type });
  }
  async text() {
    return asText(bytesOf(this));
  }
  async bytes() {
    return bytesOf(this).slice();
  }
  async arrayBuffer() {
    return bytesOf(this).slice().buffer;
  }
  stream() {
    return require("./stream.js").ReadableStream.from(this.size > 0 ? [bytesOf(this).slice()] : []);
  }
  /** @returns {string} */
  get [Symbol.toStringTag]() {
    return this instanceof File ? "File" : "Blob";
  }
  [Symbol.for("nodejs.util.inspect.custom")]() {
    return `${this[Symbol.toStringTag]} { size: ${this.size}, type: '${this.type}' }`;
  }
}

class File extends Blob {
  /** @param {Iterable<unknown>} parts @param {unknown} name @param {{type?: string, lastModified?: number}} [options] */
  constructor(parts, name, options = {}) {
    super(parts, options);
    this.name = asText(name);
    this.lastModified = Number(options.lastModified ?? Date.now());
  }
}

/** @param {unknown} name @param {unknown} value @param {string} [filename] @returns {[string, string | File]} */
function entry(name, value, filename) {
  if (!(value instanceof Blob)) {
    if (filename !== undefined) throw new TypeError("a value with a file name must be a Blob, such as `new Blob([data])`");
    return [asText(name), asText(value)];
  }
  return [asText(name), value instanceof File && filename === undefined ? value : new File([value], filename ?? "blob", { type: value.type })];
}

class FormData extends Pairs {
  /** @type {[string, string | File][]} */
  #pairs = [];

  /** @param {unknown} name @param {unknown} value @param {string} [filename] */
  append(name, value, filename) {
    this.#pairs.push(entry(name, value, filename));
  }
  /** @param {unknown} name @param {unknown} value @param {string} [filename] */
  set(name, value, filename) {
    this.#pairs = withPair(this.#pairs, entry(name, value, filename));
  }
  /** @param {unknown} name */
  delete(name) {
    this.#pairs = this.#pairs.filter(([known]) => known !== String(name));
  }
  /** @param {unknown} name */
  getAll(name) {
    return this.#pairs.filter(([known]) => known === String(name)).map(([, value]) => value);
  }
  /** @param {unknown} name */
  get(name) {
    return this.getAll(name)[0] ?? null;
  }
  /** @param {unknown} name */
  has(name) {
    return this.get(name) !== null;
  }
  *entries() {
    for (const pair of this.#pairs) yield [...pair];
  }
  get [Symbol.toStringTag]() {
    return "FormData";
  }
}

/** @param {FormData} form @returns {[Uint8Array, string]} the body and its content type */
function toMultipart(form) {
  const boundary = `----formdata-${host.random(12).join("")}`;
  const lines = (/** @type {string} */ text) => text.replace(/\r\n?|\n/g, "\r\n");
  const quoted = (/** @type {string} */ text) => `"${text.replace(/["\r\n]/g, encodeURIComponent)}"`;
  const parts = [...form].flatMap(([name, value]) => {
    const head = `--${boundary}\r\nContent-Disposition: form-data; name=${quoted(lines(name))}`;
    if (typeof value === "string") return [`${head}\r\n\r\n${lines(value)}\r\n`];
    return [`${head}; filename=${quoted(value.name)}\r\nContent-Type: ${value.type || "application/octet-stream"}\r\n\r\n`, value, "\r\n"];
  });
  return [bytesOf(new Blob([...parts, `--${boundary}--\r\n`])), `multipart/form-data; boundary=${boundary}`];
}

/** @param {Uint8Array} bytes @param {string} type the content type */
function fromMultipart(bytes, type) {
  const parameter = (/** @type {string} */ text, /** @type {string} */ name) => {
    const found = text.match(new RegExp(`;\\s*${name}=(?:"([^"]*)"|([^;\\s]+))`, "i"));
    return (found?.[1] ?? found?.[2])?.replace(/%(22|0D|0A)/g, decodeURIComponent);
  };
  const delimiter = `\r\n--${parameter(type, "boundary")}`;
  const [preamble, ...parts] = `\r\n${fromCodes(bytes)}`.split(delimiter);
  const invalid = () => new TypeError("the body is not valid multipart/form-data");
  if (!parts.pop()?.startsWith("--")) throw invalid();
  const form = new FormData();
  let start = preamble.length - 2 + delimiter.length;
  for (const part of parts) {
    const gap = part.indexOf("\r\n\r\n");
    const head = asText(bytes.subarray(start, start + gap));
    const content = bytes.subarray(start + gap + 4, start + part.length);
    const [name, filename] = [parameter(head, "name"), parameter(head, "filename")];
    if (name === undefined) throw invalid();
    form.append(name, filename === undefined ? asText(content) : new File([content], filename, { type: head.match(/^content-type:\s*(.*)/im)?.[1] ?? "text/plain" }));
    start += part.length + delimiter.length;
  }
  return form;
}

module.exports = { Blob, File, FormData, bytesOf, toMultipart, fromMultipart };
