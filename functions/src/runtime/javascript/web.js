// What browsers and Node.js give to JavaScript beyond the language: text and bytes, addresses, the log, timers, requests.
//
// `host` has what only Rust can do (host.rs). It carries content as text or, where that is not UTF-8, as a Uint8Array; in the other
// direction bytes are a text with a character for each. `uncaught` is told of errors that nobody waits for.
(function (host, uncaught) {
  "use strict";

  const isBytes = (value) => value instanceof Uint8Array || value instanceof ArrayBuffer;

  function binary(bytes) {
    bytes = new Uint8Array(bytes);
    let text = "";
    for (let at = 0; at < bytes.length; at += 4096) text += String.fromCharCode(...bytes.subarray(at, at + 4096));
    return text;
  }
  const asText = (content) => (isBytes(content) ? host.decode(binary(content)) : String(content).toWellFormed());
  /** Bytes whose `toString` is their text, as in Node.js. */
  function asBytes(content) {
    const bytes = isBytes(content) ? new Uint8Array(content) : host.encode(asText(content));
    return Object.defineProperty(bytes, "toString", { value: () => asText(bytes) });
  }
  /** Content as `host` takes it, and whether that stands for bytes. */
  const carried = (content) => (isBytes(content) ? [binary(content), true] : [asText(content), false]);

  class TextEncoder {
    encode(text = "") {
      return asBytes(text);
    }
  }

  class TextDecoder {
    decode(bytes = "") {
      return asText(bytes);
    }
  }

  // Names with values

  const pairsOf = (from) => (from[Symbol.iterator] ? [...from] : Object.entries(from));

  /** A list of names and values, in which a name may be there several times. */
  class Pairs {
    #pairs = [];
    name(text) {
      return String(text);
    }
    get(name) {
      return this.getAll(name)[0] ?? null;
    }
    getAll(name) {
      return this.#pairs.filter((pair) => pair[0] === this.name(name)).map((pair) => pair[1]);
    }
    has(name) {
      return this.getAll(name).length > 0;
    }
    append(name, value) {
      this.#pairs.push([this.name(name), String(value)]);
    }
    delete(name) {
      this.#pairs = this.#pairs.filter((pair) => pair[0] !== this.name(name));
    }
    set(name, value) {
      this.delete(name);
      this.append(name, value);
    }
    forEach(each) {
      this.#pairs.forEach(([name, value]) => each(value, name, this));
    }
    [Symbol.iterator]() {
      return this.#pairs[Symbol.iterator]();
    }
  }

  class Headers extends Pairs {
    constructor(from = {}) {
      super();
      pairsOf(from).forEach(([name, value]) => this.append(name, value));
    }
    name(text) {
      return String(text).toLowerCase();
    }
    get(name) {
      return this.has(name) ? this.getAll(name).join(", ") : null;
    }
  }

  class URLSearchParams extends Pairs {
    constructor(from = "") {
      super();
      const parts = typeof from === "string" && from.replace(/^\?/, "").split("&").filter(Boolean);
      const plain = (part) => part.replaceAll("+", " ").split(/=(.*)/s).map((text) => host.unescape(text));
      (parts ? parts.map(plain) : pairsOf(from)).forEach(([name, value = ""]) => this.append(name, value));
    }
    toString() {
      return [...this].map((pair) => pair.map(encodeURIComponent).join("=")).join("&");
    }
  }

  class URL {
    constructor(address, base = "") {
      const parts = host.url(String(address), String(base));
      if (!parts) throw new TypeError(`\`${address}\` is not a valid URL`);
      let query;
      [this.protocol, this.host, this.hostname, this.port, this.pathname, query, this.hash] = parts;
      this.searchParams = new URLSearchParams(query);
    }
    get search() {
      const query = String(this.searchParams);
      return query && `?${query}`;
    }
    get origin() {
      return `${this.protocol}//${this.host}`;
    }
    get href() {
      return this.origin + this.pathname + this.search + this.hash;
    }
    toString() {
      return this.href;
    }
    toJSON() {
      return this.href;
    }
  }

  // The log

  function shown(value) {
    if (value instanceof Error) return `${value}\n${value.stack}`.trimEnd();
    if (typeof value !== "object" || value === null) return String(value);
    try {
      return isBytes(value) ? `${value.byteLength} bytes` : JSON.stringify(value);
    } catch {
      return String(value);
    }
  }
  const printer = (isError) => (...values) => host.print(asText(values.map(shown).join(" ")), isError);
  const [log, error] = [printer(false), printer(true)];
  const console = { log, info: log, debug: log, warn: error, error };

  // What takes time: each has a number, under which `host` reports its end

  const pending = new Map();
  let last = 0;

  function begin(start, done) {
    const id = ++last;
    // Where it began says which line waits, if it takes too long.
    pending.set(id, { done, stack: new Error().stack });
    start(id);
    return id;
  }

  /** Called when what has this number has ended. */
  function settle(id, ...results) {
    const one = pending.get(id);
    pending.delete(id);
    try {
      one?.done(...results);
    } catch (error) {
      uncaught(error);
    }
  }

  const timer = (repeats) => (action, milliseconds, ...values) => {
    if (typeof action !== "function") throw new TypeError("a timer needs a function, such as `() => …`");
    const wait = (id) => host.wait(id, Math.max(Number(milliseconds) || 0, repeats ? 1 : 0));
    const id = begin(wait, () => {
      if (repeats) {
        pending.set(id, one);
        wait(id);
      }
      action(...values);
    });
    const one = pending.get(id);
    return id;
  };
  const [setTimeout, setInterval] = [timer(false), timer(true)];
  const clear = (id) => void pending.delete(id);

  // Requests to other servers

  class Response {
    #content;
    constructor(url, status, headers, content) {
      Object.assign(this, { url, status, ok: status >= 200 && status < 300, headers: new Headers(headers) });
      this.#content = content;
    }
    async text() {
      return asText(this.#content);
    }
    async json() {
      return JSON.parse(asText(this.#content));
    }
    async bytes() {
      return asBytes(this.#content);
    }
    async arrayBuffer() {
      return asBytes(this.#content).buffer;
    }
  }

  /** An asynchronous function whose errors have the lines that called it, too: the engine forgets them while it waits. */
  const located = (work) => (...values) => {
    const { stack } = new Error();
    return work(...values).catch((error) => {
      error.stack += stack;
      throw error;
    });
  };

  const fetch = located(async (address, { method = "GET", headers = {}, body = "" } = {}) => {
    const sent = new Headers(headers);
    if (body instanceof URLSearchParams) {
      if (!sent.has("content-type")) sent.set("content-type", "application/x-www-form-urlencoded");
    } else if (typeof body === "object" && body !== null && !isBytes(body)) {
      throw new TypeError("`body` is an object: write `body: JSON.stringify(…)`");
    }
    let url = new URL(address);
    for (let redirections = 0; redirections < 6; redirections++) {
      const [failure, status, received, content] = await new Promise((resolve) => {
        const start = (id) => host.fetch(id, method.toUpperCase(), url.href.replace(/#.*/, ""), [...sent].flat(), ...carried(body ?? ""));
        begin(start, (...results) => resolve(results));
      });
      if (failure) throw new Error(failure);
      const response = new Response(url.href, status, received, content);
      const next = response.headers.get("location");
      if (!next || ![301, 302, 303, 307, 308].includes(status)) return response;
      const { origin } = url;
      url = new URL(next, url);
      // As in Node.js, credentials do not follow a redirect to another origin.
      if (url.origin !== origin) for (const name of ["authorization", "proxy-authorization", "cookie", "host"]) sent.delete(name);
      if (status < 304 && method !== "HEAD") [method, body] = ["GET", ""];
    }
    throw new Error(`${url.host} redirected too many times`);
  });

  Object.assign(globalThis, {
    ...{ TextDecoder, TextEncoder, URL, URLSearchParams, Headers, console, fetch, setTimeout, setInterval },
    ...{ setImmediate: (action, ...values) => setTimeout(action, 0, ...values), global: globalThis },
    ...{ clearTimeout: clear, clearInterval: clear, clearImmediate: clear },
  });

  /** Where the code began what it waits for longest. */
  const waiting = () => [...pending.values()][0]?.stack ?? "";
  return { isBytes, asText, asBytes, carried, shown, located, settle, waiting };
});
