// Gives a request the form that the code expects: an event, or the `Http_*` variables.
const { asBytes, asText, fromCodes } = require("../node/bytes.js");
const host = require("../node/host.js");

/** @typedef {host.Head & {content: host.Content}} Request */

const FORM = "application/x-www-form-urlencoded";

/** Node.js keeps only the first value of these headers. */
const SINGLE = /^(age|authorization|content-(length|type)|etag|expires|from|host|if-(un)?modified-since|last-modified|location|max-forwards|proxy-authorization|referer|retry-after|server|user-agent)$/;

/** @param {host.Content} content */
const bufferOf = (content) => require("../node/buffer.js").Buffer.from(content);

/** @param {string} id @param {Record<string, unknown>} [values] */
const invalid = (id, values) => new (require("./mistake.js").Mistake)(id, values);

/** @param {string} text @param {string} separator @returns {[string, string]} */
function splitOnce(text, separator) {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + separator.length)];
}

/**
 * @param {string} head The method, target and headers, a line each.
 * @param {host.Content} content A string if it is UTF-8.
 * @returns {Request}
 */
function parse(head, content) {
  return Object.assign(host.parseHead(head), { content });
}

/**
 * Returns an object in which a repeated name has an array.
 * @template T
 * @param {[string, T][]} pairs
 * @returns {Record<string, T | T[]>}
 */
function grouped(pairs) {
  // The prototype is added last, so that `constructor` and `__proto__` are names like any other.
  const all = Object.create(null);
  pairs.forEach(({ 0: name, 1: value }) => {
    if (all[name] === undefined) all[name] = value;
    else if (Array.isArray(all[name])) all[name].push(value);
    else all[name] = [all[name], value];
  });
  return Object.setPrototypeOf(all, Object.prototype);
}

/** Parses a query or a URL-encoded form. @param {string} text @param {(text: string) => string} [decode] */
function fieldsOf(text, decode = host.unescape) {
  if (text === "") return {};
  const pairs = text.split("&").filter(Boolean).map((part) => splitOnce(part.replaceAll("+", " "), "="));
  return grouped(pairs.map((pair) => [decode(pair[0]), decode(pair[1])]));
}

/** @param {Request} request @param {boolean} isExpress @returns {Record<string, any>} */
function headersOf({ names, values }, isExpress) {
  const headers = Object.create(null);
  for (let index = 0; index < names.length; index++) {
    const name = names[index];
    if (isExpress && name === "set-cookie") (headers[name] ??= []).push(values[index]);
    else if (headers[name] === undefined) headers[name] = values[index];
    else if (!isExpress || !SINGLE.test(name)) headers[name] += (isExpress && name === "cookie" ? "; " : ", ") + values[index];
  }
  if (isExpress) headers["content-type"] ||= "text/plain";
  return Object.setPrototypeOf(headers, Object.prototype);
}

/** @param {string} type A content type. */
const essenceOf = (type) => splitOnce(type, ";")[0].trim().toLowerCase();

/** @param {string} type */
const charsetOf = (type) => /;\s*charset="?([\w-]+)/i.exec(type)?.[1].toLowerCase() ?? "utf-8";

/** @param {string} charset */
const isLatin = (charset) => charset === "iso-8859-1" || charset === "latin1";

/** Removes a byte order mark. @param {string} text */
const withoutMark = (text) => (text[0] === "\uFEFF" ? text.slice(1) : text);

/** @param {host.Content} content @param {string} type */
function decoded(content, type) {
  const charset = charsetOf(type);
  if (isLatin(charset)) return fromCodes(asBytes(content));
  if (!charset.startsWith("utf-16")) return withoutMark(asText(content));
  const bytes = bufferOf(content);
  const even = bytes.subarray(0, bytes.length & ~1);
  const isBigEndian = charset === "utf-16be" || (charset === "utf-16" && (even[0] === 0xfe || even[0] === 0));
  return withoutMark((isBigEndian ? even.swap16() : even).toString("utf16le"));
}

/** @param {string} text @param {string} type */
function jsonOf(text, type) {
  try {
    return JSON.parse(withoutMark(text));
  } catch (error) {
    // Other types, such as application/x-ndjson, are not a single document.
    if (!/[/+]json$/.test(essenceOf(type))) return text;
    throw invalid("request-json", { detail: /** @type {Error} */ (error).message });
  }
}

/** Parses a URL-encoded form as Express does. @param {host.Content} content @param {string} type */
function nestedFormOf(content, type) {
  const latin = (/** @type {string} */ text) => text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  const strict = (/** @type {string} */ text) => {
    try {
      return decodeURIComponent(text);
    } catch {
      return text;
    }
  };
  const form = require("./forms.js").nest(fieldsOf(decoded(content, type), isLatin(charsetOf(type)) ? latin : strict));
  if (!form) throw invalid("request-form");
  return form;
}

/** @param {host.Content} content @param {string} type @param {boolean} isExpress */
function bodyOf(content, type, isExpress) {
  if (isExpress) {
    const essence = essenceOf(type);
    if (essence === FORM) return nestedFormOf(content, type);
    if (essence.startsWith("text/")) return decoded(content, type);
    if (/[/+]json$/.test(essence)) return content === "" ? {} : jsonOf(decoded(content, type), type);
  }
  if (typeof content !== "string") return bufferOf(content);
  if (isExpress || content === "") return content;
  if (type.includes("x-www-form-urlencoded") && content.includes("=")) return fieldsOf(content);
  return type.includes("json") ? jsonOf(content, type) : content;
}

/** @param {host.Content} content @param {string} type @param {boolean} isExpress */
function formOf(content, type, isExpress) {
  if (essenceOf(type) === FORM) return isExpress ? nestedFormOf(content, type) : fieldsOf(asText(content));
  if (essenceOf(type) !== "multipart/form-data") return {};
  const bytesOf = (/** @type {string} */ binary) => require("../node/buffer.js").Buffer.from(binary, "latin1");
  const textOf = (/** @type {string} */ binary) => asText(bytesOf(binary));
  /** @type {[string, unknown][]} */
  const fields = [];
  for (const part of require("./forms.js").multipart(fromCodes(asBytes(content)), type)) {
    const name = textOf(part.name);
    if (part.filename === undefined) fields.push([name, textOf(part.content)]);
    // A browser sends an empty name if no file was chosen.
    else if (part.filename || part.content) fields.push([name, { filename: textOf(part.filename), type: part.type ?? "", data: bytesOf(part.content) }]);
  }
  return grouped(fields);
}

/**
 * Returns a handler's first argument. Throws a `Mistake` if the body is malformed.
 * @param {Request} request
 * @param {{isExpress: boolean, isRaw: boolean}} settings
 */
function eventOf(request, { isExpress, isRaw }) {
  const { method, path, content } = request;
  const headers = headersOf(request, isExpress);
  const type = headers["content-type"] ?? "";
  const body = isRaw ? bufferOf(content) : bodyOf(content, type, isExpress);
  const query = fieldsOf(request.query);
  const event = isExpress ? { body, headers, method, query, path } : { method, path: host.unescape(path), query, headers, body };
  /** @type {unknown} */
  let form;
  // Not enumerable, so that it does not appear in the response of a handler that returns its event.
  return Object.defineProperty(event, "form", {
    configurable: true,
    get: () => (form ??= formOf(content, type, isExpress)),
    set(value) {
      Object.defineProperty(this, "form", { value, configurable: true, writable: true, enumerable: true });
    },
  });
}

/** Returns a classic handler's first argument. @param {Request} request @param {{isRaw: boolean}} settings */
const inputOf = ({ content }, { isRaw }) => (isRaw ? bufferOf(content) : asText(content));

/**
 * Returns the variables that OpenFaaS's classic watchdog sets. A later one replaces an earlier one with the same name.
 * @param {Request} request
 * @returns {[string, string][]}
 */
function variablesOf({ method, path, query, names, values, content }) {
  const nameOf = (/** @type {string} */ header) => `Http_${header.split("-").map((word) => word.replace(/^./, (first) => first.toUpperCase())).join("_")}`;
  /** @type {[string, string][]} */
  const variables = names.map((name, index) => [nameOf(name), values[index]]);
  variables.reverse();
  variables.push(["Http_Method", method], ["Http_Path", host.unescape(path)]);
  const length = String(asBytes(content).length);
  variables.push(["Http_ContentLength", length], ["Http_Content_Length", length]);
  if (query) variables.push(["Http_Query", query]);
  return variables;
}

module.exports = { parse, eventOf, inputOf, variablesOf };
