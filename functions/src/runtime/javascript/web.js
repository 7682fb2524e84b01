// Text, URLs and requests.
  const host = require("./node/host.js");
  const { isBytes, asText, asBytes, asContent } = require("./node/bytes.js");
  const { begin, holds, located } = require("./node/pending.js");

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
      const parts = host.parseUrl(String(address), String(base) || undefined);
      if (!parts) throw new TypeError(`\`${address}\` is not a valid URL`);
      let query;
      [, , this.protocol, , , this.host, this.hostname, this.port, this.pathname, query, this.hash] = parts;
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

  const fetch = located(async (address, { method = "GET", headers = {}, body = "" } = {}) => {
    const sent = new Headers(headers);
    if (body instanceof URLSearchParams) {
      if (!sent.has("content-type")) sent.set("content-type", "application/x-www-form-urlencoded");
    } else if (typeof body === "object" && body !== null && !isBytes(body)) {
      throw new TypeError("`body` is an object: write `body: JSON.stringify(…)`");
    }
    let url = new URL(address);
    for (let redirections = 0; redirections < 6; redirections++) {
      const { failure, status, headers: received, body: content } = await new Promise((resolve) => {
        const start = (id) => host.fetch(id, method.toUpperCase(), url.href.replace(/#.*/, ""), [...sent].flat(), asContent(body ?? ""));
        holds.set(start, new Error().stack);
        begin(start, (finished) => holds.delete(start) && resolve(finished));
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

  module.exports = { TextDecoder, TextEncoder, URL, URLSearchParams, Headers, fetch };
