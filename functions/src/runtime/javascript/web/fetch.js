// `fetch`, `Request` and `Response`.
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");
const pending = require("../node/pending.js");
const { Body } = require("./body.js");
const { Headers, TOKEN } = require("./headers.js");
const { URL } = require("./url.js");

const REDIRECTS = [301, 302, 303, 307, 308];
const WITHOUT_BODY = [101, 204, 205, 304];
const MAX_REDIRECTS = 20;
/** The options of a request that only a browser acts on, with their defaults. */
const BROWSER_OPTIONS = { cache: "default", credentials: "same-origin", mode: "cors", referrer: "about:client", referrerPolicy: "", keepalive: false, duplex: "half" };

/** The signal of each request that was given one. @type {WeakMap<object, any>} */
const signals = new WeakMap();

class Request extends Body {
  /** @param {unknown} input @param {Record<string, any>} [options] */
  constructor(input, options) {
    const base = input instanceof Request ? input : undefined;
    const body = options?.body ?? (base && Body.take(base));
    super(body, options?.headers ?? base?.headers);
    /** @type {string} */
    this.url = String(new URL(base?.url ?? input));
    /** @type {string} */
    this.method = String(options?.method ?? base?.method ?? "GET").toUpperCase();
    /** @type {string} */
    this.redirect = options?.redirect ?? base?.redirect ?? "follow";
    for (const [name, standard] of Object.entries(BROWSER_OPTIONS)) Reflect.set(this, name, options?.[name] ?? (base ? Reflect.get(base, name) : standard));
    signals.set(this, options?.signal ?? (base && signals.get(base)));
    if (!TOKEN.test(this.method)) throw new TypeError(`\`${this.method}\` is not a valid method such as GET or POST`);
    if (!["follow", "manual", "error"].includes(this.redirect)) throw new TypeError('`redirect` must be "follow", "manual" or "error"');
  }
  get signal() {
    if (!signals.get(this)) signals.set(this, new (require("./events.js").AbortSignal)());
    return signals.get(this);
  }
  clone() {
    return new Request(this, { body: Body.take(this, true) });
  }
  get [Symbol.toStringTag]() {
    return "Request";
  }
}

class Response extends Body {
  /** @param {unknown} [body] @param {{status?: number, statusText?: string, headers?: unknown}} [options] */
  constructor(body, { status = 200, statusText = "", headers } = {}) {
    super(body, headers);
    if (!(status >= 200 && status <= 599)) throw new RangeError(`the status must be from 200 to 599, but is ${status}`);
    if (body !== undefined && body !== null && WITHOUT_BODY.includes(status)) throw new TypeError(`a response with status ${status} cannot have a body`);
    this.url = "";
    this.status = Number(status);
    this.ok = this.status < 300;
    // Hidden from JSON, so that a response that is returned as JSON keeps its short form.
    for (const [name, value] of Object.entries({ statusText: String(statusText), redirected: false, type: "default" })) {
      Object.defineProperty(this, name, { value, writable: true });
    }
  }
  /** @param {unknown} data @param {ConstructorParameters<typeof Response>[1]} [options] */
  static json(data, options) {
    const headers = new Headers(options?.headers);
    if (!headers.has("content-type")) headers.set("content-type", "application/json");
    const text = JSON.stringify(data);
    if (text === undefined) throw new TypeError("the value cannot be converted to JSON");
    return new Response(text, { ...options, headers });
  }
  /** @param {unknown} url */
  static redirect(url, status = 302) {
    if (!REDIRECTS.includes(status)) throw new RangeError(`${status} is not the status of a redirect`);
    return new Response(null, { status, headers: { location: new URL(url) } });
  }
  static error() {
    return Object.assign(new Response(), { type: "error", status: 0, ok: false });
  }
  clone() {
    const { url, status, ok, statusText, redirected, type, headers } = /** @type {any} */ (this);
    return Object.assign(new Response(Body.take(this, true), { headers }), { url, status, ok, statusText, redirected, type });
  }
  get [Symbol.toStringTag]() {
    return "Response";
  }
}

/** Node.js says only "fetch failed" and puts the reason in `cause`. Here both have it. @param {string} sentence */
const failure = (sentence) => Object.defineProperty(new TypeError(sentence, { cause: new Error(sentence) }), "code", { value: "ERR_FETCH_FAILED", writable: true });

/**
 * Sends one request.
 * @param {string} method @param {string} url @param {Request["headers"]} headers @param {Uint8Array} body @param {AbortSignal | undefined} signal @param {string} stack
 * @returns {Promise<host.Finished>}
 */
function exchange(method, url, headers, body, signal, stack) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const release = () => {
      pending.holds.delete(abort);
      signal?.removeEventListener("abort", abort);
    };
    const abort = () => {
      release();
      pending.cancel(id);
      reject(signal?.reason);
    };
    const length = body.length === 0 && /^(POST|PUT|PATCH)$/.test(method) ? ["content-length", "0"] : [];
    const done = hooks.bind((finished) => {
      release();
      if (finished.failure) reject(failure(finished.failure));
      else resolve(finished);
    });
    const id = pending.begin((id) => host.fetch(id, method, url, [...[...headers].flat(), ...length], body), done);
    pending.holds.set(abort, stack);
    signal?.addEventListener("abort", abort);
  });
}

/** @param {string} url */
function fromDataUrl(url) {
  const [, type, isBase64, data] = url.match(/^data:(.*?)(;base64)?,(.*)$/is) ?? [];
  if (data === undefined) throw failure("a data URL needs a comma before its content");
  const text = data.replace(/%([0-9a-f]{2})/gi, (_, code) => String.fromCharCode(parseInt(code, 16)));
  const body = require("../node/buffer.js").Buffer.from(text, isBase64 ? "base64" : "latin1");
  return Object.assign(new Response(body, { statusText: "OK", headers: { "content-type": type || "text/plain;charset=US-ASCII" } }), { url, type: "basic" });
}

const fetch = pending.located(async (/** @type {unknown} */ input, /** @type {Record<string, any> | undefined} */ options = undefined) => {
  const stack = new Error().stack ?? "";
  const request = new Request(input, options);
  const { headers, redirect } = request;
  let { method, url } = request;
  let body = await Body.read(request);
  if (url.startsWith("data:")) return fromDataUrl(url);
  if (options?.integrity) throw failure("the option `integrity` is not available in Bramble. Check the body with `crypto.createHash` instead");
  const [, user] = url.match(/^https?:\/\/([^/]*)@/) ?? [];
  if (user && !headers.has("authorization")) {
    const credentials = require("../node/buffer.js").Buffer.from(host.unescape(user.includes(":") ? user : `${user}:`));
    headers.set("authorization", `Basic ${credentials.toString("base64")}`);
  }
  if (!headers.has("accept")) headers.set("accept", "*/*");
  headers.delete("content-length");
  // The host can decompress only these.
  if (headers.get("accept-encoding")?.match(/br|zstd|\*/)) headers.set("accept-encoding", "gzip, deflate");

  for (let count = 0; ; count++) {
    url = url.replace(/#.*/, "").replace(/^(https?:\/\/)[^/]*@/, "$1");
    if (!/^https?:/.test(url)) throw failure("the URL must start with http:// or https://");
    const { status, statusText, ...received } = await exchange(method, url, headers, body, signals.get(request), stack);
    const location = received.headers.find(([name]) => name === "location")?.[1];
    if (location === undefined || !REDIRECTS.includes(status) || redirect === "manual") {
      const response = new Response(method === "HEAD" || WITHOUT_BODY.includes(status) ? null : received.body, { statusText, headers: received.headers });
      return Object.assign(response, { url, status, ok: status >= 200 && status < 300, redirected: count > 0, type: "basic" });
    }
    const [, origin] = host.parseUrl(url, undefined) ?? [];
    const [next, nextOrigin] = host.parseUrl(location, url) ?? [];
    if (redirect === "error") throw failure(`${origin} responded with a redirect`);
    if (count === MAX_REDIRECTS) throw failure(`${origin} redirected too many times`);
    if (!next) throw failure(`${origin} redirected to an invalid URL`);
    // As in Node.js, credentials do not follow a redirect to another origin.
    if (nextOrigin !== origin) for (const name of ["authorization", "proxy-authorization", "cookie", "host"]) headers.delete(name);
    if (status === 303 ? method !== "HEAD" : status < 303 && method === "POST") {
      [method, body] = ["GET", new Uint8Array()];
      for (const name of ["encoding", "language", "location", "type"]) headers.delete(`content-${name}`);
    }
    url = next;
  }
});

module.exports = { fetch, Request, Response };
