// The `bramble` module: `call` calls another function, `map` uses all Pis, `publish` sends an MQTT message, and `kv` stores values.
const { isBytes, asText, asContent } = require("./node/bytes.js");
const hooks = require("./node/hooks.js");
const host = require("./node/host.js");
const { begin, holds, located } = require("./node/pending.js");

/** The start of the error that ends an endless chain of calls. Each caller passes it on without the errors in between. */
const TOO_DEEP = "functions have called or triggered each other";

/** The headers of the current call that each request passes on. */
const PASSED_ON = ["x-bramble-depth", "x-bramble-chain", "traceparent", "tracestate"];

/** Matches the ids of errors that the bramble has caused, and not the program. */
const OUTAGES = /\.no-leader|outcome-unknown|kv\.unconfirmed|gateway\.overloaded-/;

/** @typedef {{ status: number, headers: Map<string, string>, body: Uint8Array }} Reply */

/** A helper failed. `status` is the HTTP status, and `function` is the name that was called. */
class HelperError extends Error {
  /** @param {string} message @param {number} status @param {string} [name] */
  constructor(message, status, name) {
    super(message);
    this.status = status;
    this.function = name;
  }
}

/** Marks an error as its own explanation. @template {Error} E @param {E} error @param {string} [id] @param {Record<string, string>} args */
const translated = (error, id, args = {}) => Object.defineProperty(error, "i18n", { value: { id, args } });

/** @param {unknown} text */
const quoted = (text) => encodeURIComponent(asText(text));

/** @param {unknown} value @param {string} helper */
function nameArgument(value, helper) {
  if (typeof value === "string") return quoted(value);
  throw translated(new TypeError(`the first argument of \`${helper}\` must be a name in quotes`), "helpers.name-not-text", { helper });
}

/** @param {unknown} key */
function path(key) {
  if (String(key) === "") throw translated(new TypeError("the key must not be empty"), "helpers.empty-key");
  return quoted(key);
}

/** @param {unknown} number */
function whole(number) {
  const text = asText(number).trim();
  const digits = /^\+?(-?\d+)(\.0)?$/.exec(text)?.[1];
  if (digits) return digits;
  const value = text.slice(0, 40).replace(/\s+/g, " ");
  const error = new HelperError(`cannot add \`${value}\`: only whole numbers can be added; count in a smaller unit, or use \`kv.set\``, 400);
  throw translated(error, "helpers.not-a-whole-number", { value });
}

/** @param {unknown} value */
function asJson(value) {
  /** @type {string} */
  let reason = value instanceof Promise ? "Promise" : typeof value;
  try {
    const json = JSON.stringify(value ?? null);
    if (json !== undefined && reason !== "Promise") return json;
  } catch (error) {
    reason = /** @type {any} */ (error)?.message;
  }
  throw translated(new TypeError(`the data cannot be converted to JSON: ${reason}`), "helpers.not-json", { reason });
}

/** Returns the body and its content type. @param {unknown} data @returns {[host.Content, string?]} */
function encoded(data) {
  if (data === undefined || data === null) return [""];
  if (typeof data === "string") return [asText(data), "text/plain; charset=utf-8"];
  return isBytes(data) ? [asContent(data), "application/octet-stream"] : [asJson(data), "application/json"];
}

/**
 * Sends a request to one of the node's services. Its path replaces `/kv` in `kv_url`, which may end with a token.
 * @param {string} method @param {string} service @param {string} rest @param {[host.Content, string?]} content @param {string} [name]
 * @param {string[]} more Further header names and values.
 * @returns {Promise<Reply>}
 */
function send(method, service, rest, [body, type] = [""], name, more = []) {
  const store = host.environment.find(([variable]) => variable === "kv_url")?.[1] || "http://gateway:8080/kv";
  const url = `${store.replace(/\/kv(\/~[^/]*)?\/?$/, `${service}$1`)}/${rest}`;
  // Work that outlives its call is not bound by the call's deadline.
  const passedOn = [...PASSED_ON, ...(hooks.callNumber() ? ["x-bramble-deadline"] : [])].flatMap((header) => {
    const value = hooks.header(header) ?? "";
    return /^[\t -~]+$/.test(value) ? [header, value] : [];
  });
  const headers = [...(type ? ["content-type", type] : []), ...passedOn, ...more];
  return new Promise((resolve, reject) => {
    const done = hooks.bind((/** @type {host.Finished} */ { failure: reason, ...reply }) => {
      holds.delete(done);
      if (!reason) return resolve({ ...reply, headers: new Map(reply.headers) });
      const error = new HelperError(`the connection to the gateway failed: ${reason}`, 502, name);
      reject(translated(error, "helpers.connection-failed", { reason }));
    });
    begin((id) => host.fetch(id, method, url, headers, body), done);
    holds.set(done, new Error().stack ?? "");
  });
}

/** Returns the error for a response, with the node's message id if it has one. @param {Reply} reply @param {string} [name] */
function refusal({ status, headers, body }, name) {
  const error = new HelperError(asText(body.subarray(0, 1000)).trim(), status, name);
  const { id, args = {} } = JSON.parse(headers.get("x-bramble-i18n") ?? "{}");
  if (OUTAGES.test(id)) error.name = "BrambleUnavailable";
  // A function's error cannot contain a second id, so this part stays in English.
  if (typeof args.reason === "object") args.reason = error.message.replace(/^.*?: /, "");
  return id && Object.values(args).every((value) => typeof value === "string") ? translated(error, id, args) : translated(error);
}

/** @param {Reply} reply @param {string} name */
function callError(reply, name) {
  const refused = refusal(reply, name);
  if (refused.name === "BrambleUnavailable") return refused;
  // This error already names the function.
  if (reply.headers.get("x-bramble-i18n")?.includes(".callee-")) return refused;
  const endless = refused.message.indexOf(TOO_DEEP);
  const [status, reason] = endless < 0 ? [reply.status, refused.message || "-"] : [508, refused.message.slice(endless)];
  const error = new HelperError(`the call to \`${name}\` failed with status ${status}: ${reason}`, status, name);
  if (endless >= 0) return translated(error, "helpers.call-endless", { name });
  return translated(error, "helpers.call-failed", { name, status: String(status), reason });
}

/**
 * Returns the node's response as text, or undefined for a missing key.
 * @param {string} method @param {string} service @param {string} rest @param {host.Content} body
 */
async function ask(method, service, rest, body = "") {
  if (host.terminal?.isCheck) return service === "/kv" ? require("./console/store.js").ask(method, rest, String(body)) : "";
  const reply = await send(method, service, rest, [body]);
  if (reply.status === 404 && method === "GET") return undefined;
  if (reply.status >= 400) throw refusal(reply);
  return asText(reply.body);
}

/** Calls a function, and returns its response as a JSON value, a string or a `Buffer`. @param {string} name @param {unknown} [data] */
async function call(name, data) {
  const query = `?name=${nameArgument(name, "call")}`;
  const content = encoded(data);
  const reply = await send(content[1] ? "POST" : "GET", "/system/call", query, content, name);
  if (reply.status >= 300) throw callError(reply, name);
  const type = reply.headers.get("content-type")?.toLowerCase() ?? "";
  if (/^[^;]*[/+]json\s*(;|$)/.test(type)) {
    try {
      return reply.body.length ? JSON.parse(asText(reply.body)) : null;
    } catch {
      const error = new HelperError(`the response of \`${name}\` has a JSON content type, but is not valid JSON`, reply.status, name);
      throw translated(error, "helpers.invalid-json", { name });
    }
  }
  const bytes = () => require("./node/buffer.js").Buffer.from(reply.body);
  if (!/^text\/|^[^;]*(xml|javascript|ndjson|yaml|urlencoded)\s*(;|$)/.test(type)) return bytes();
  return /charset="?(iso-8859-1|latin1)\b/.test(type) ? bytes().toString("latin1") : (host.decode(reply.body, true) ?? bytes());
}

/** Publishes an MQTT message. @param {string} topic @param {unknown} [data] */
async function publish(topic, data) {
  await ask("POST", "/system/publish", `?topic=${nameArgument(topic, "publish")}`, encoded(data)[0]);
}

const kv = {
  get: located(async (/** @type {unknown} */ key, /** @type {unknown} */ otherwise = null) => {
    const found = await ask("GET", "/kv", path(key));
    return found === undefined ? otherwise : JSON.parse(found);
  }),
  set: located(async (/** @type {unknown} */ key, /** @type {unknown} */ value) => void (await ask("PUT", "/kv", path(key), asJson(value)))),
  add: located(async (/** @type {unknown} */ key, /** @type {unknown} */ number = 1) => Number(await ask("POST", "/kv", `${path(key)}?add=${whole(number)}`))),
  delete: located(async (/** @type {unknown} */ key) => void (await ask("DELETE", "/kv", path(key)))),
  keys: located(async (prefix = "") => JSON.parse((await ask("GET", "/kv", `?prefix=${quoted(prefix)}`)) ?? "[]")),
};

/** Calls `work` for each item, on all Pis. @param {Function} work @param {Iterable<unknown>} items @param {object} [options] */
const map = (work, items, options) => require("./jobs/caller.js").map({ send, refusal, translated, HelperError }, work, items, options);

module.exports = { call: located(call), map: located(map), publish: located(publish), kv, Error: HelperError };
