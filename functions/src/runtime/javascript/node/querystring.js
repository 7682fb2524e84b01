// The module `querystring`.
const { asText } = require("./bytes.js");
const host = require("./host.js");

const escape = (/** @type {unknown} */ text) => encodeURIComponent(String(text));
const unescape = (/** @type {unknown} */ text) => host.unescape(asText(text));

/** @param {unknown} query @param {string} [separator] @param {string} [equals] @param {{maxKeys?: number, decodeURIComponent?: (text: string) => string}} [options] */
function parse(query, separator, equals, { maxKeys = 1000, decodeURIComponent: decode = unescape } = {}) {
  /** @type {Record<string, string | string[]>} */
  const result = Object.create(null);
  const fields = typeof query === "string" ? query.split(separator || "&", maxKeys > 0 && maxKeys < Infinity ? maxKeys : undefined) : [];
  for (const field of fields.filter(Boolean)) {
    const [first, ...rest] = field.split(equals || "=");
    const [name, value] = [first, rest.join(equals || "=")].map((text) => decode(text.replaceAll("+", "%20")));
    result[name] = name in result ? [result[name], value].flat() : value;
  }
  return result;
}

/** @param {unknown} object @param {string} [separator] @param {string} [equals] @param {{encodeURIComponent?: (text: string) => string}} [options] */
function stringify(object, separator, equals, { encodeURIComponent: encode = escape } = {}) {
  const text = (/** @type {unknown} */ value) => (["string", "boolean", "bigint"].includes(typeof value) || Number.isFinite(value) ? encode(String(value)) : "");
  const entries = typeof object === "object" && object !== null ? Object.entries(object) : [];
  return entries.flatMap(([name, values]) => [values].flat().map((value) => text(name) + (equals || "=") + text(value))).join(separator || "&");
}

module.exports = { parse, stringify, decode: parse, encode: stringify, escape, unescape };
