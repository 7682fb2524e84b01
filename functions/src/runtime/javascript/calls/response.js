// Turns a handler's result into a response.
const { asBytes, asContent, isBytes } = require("../node/bytes.js");

/** @typedef {{status: number, headers: [string, string][], content: string | Uint8Array}} Reply */

const TEXT = "text/plain; charset=utf-8";
const HTML = "text/html; charset=utf-8";
const JSON_TYPE = "application/json";
const BYTES = "application/octet-stream";

const LINE_BREAK = /[\r\n]/;

/** Express accepts a file extension in place of a content type. @type {Record<string, string>} */
const EXTENSIONS = {
  ...{ css: "text/css", csv: "text/csv", html: "text/html", js: "text/javascript", text: "text/plain", txt: "text/plain" },
  ...{ json: JSON_TYPE, pdf: "application/pdf", xml: "application/xml" },
  ...{ gif: "image/gif", jpeg: "image/jpeg", jpg: "image/jpeg", png: "image/png", svg: "image/svg+xml" },
};

/** @param {string} id @param {Record<string, unknown>} [values] */
const unsendable = (id, values) => new (require("./mistake.js").Mistake)(id, values);

/** Returns the type of a picture or a page. @param {string | Uint8Array} content @returns {string | undefined} */
function detected(content) {
  // Without the flag `y`, the engine tries even an anchored pattern at every position.
  if (typeof content === "string" && !/^\s*</y.test(content)) return;
  return require("./media.js").detect(asBytes(content));
}

/**
 * Returns a reply with a content type that Bramble has chosen.
 * @param {Reply} reply @param {string} type @param {string} template @returns {Reply}
 */
function withType(reply, type, template) {
  const { 0: chosen, 1: content } = type === EXTENSIONS.svg ? require("./media.js").drawable(reply.content, template) : [type, reply.content];
  return { status: reply.status, headers: [...reply.headers, ["content-type", chosen]], content };
}

/** Returns a result's content, and whether that is JSON. @param {unknown} value @returns {[string | Uint8Array, boolean]} */
function contentOf(value) {
  if (typeof value === "function" || typeof value === "symbol") throw unsendable("unsendable", { type: typeof value });
  const isJson = typeof value === "object" && value !== null && !isBytes(value);
  return [asContent(isJson ? JSON.stringify(value) : (value ?? "")), isJson];
}

/** Returns the content type of a string or bytes. @param {string | Uint8Array} content @param {string} template */
function typeOf(content, template) {
  const found = detected(content);
  if (typeof content !== "string") return found && (template !== "node22" || found !== HTML) ? found : BYTES;
  return found ?? (template === "node22" || /^\s*<(!doctype )?html/iy.test(content) ? HTML : TEXT);
}

/** Completes a content type that the handler has set, as Express does. @param {string} type @param {boolean} isText */
function expressType(type, isText) {
  const full = EXTENSIONS[type.replace(/^\./, "")] ?? type;
  const plain = full.replace(/\s*;\s*charset=[^;]*/i, "");
  return isText || (plain === full && /^(text\/|application\/(json|javascript)\b)/i.test(full)) ? `${plain}; charset=utf-8` : full;
}

/** Returns the headers that a handler has set, with a pair for each value. @param {any} values @param {boolean} isExpress */
function headersOf(values, isExpress) {
  /** @type {[string, unknown][]} */
  let given = typeof values?.getSetCookie === "function" || values instanceof Map ? [...values] : Object.entries(values ?? {});
  if (isExpress && given.length > 0 && !values?.getSetCookie) given = [...new Map(given.map((pair) => [pair[0].toLowerCase(), pair[1]]))];
  /** @type {[string, string][]} */
  const headers = [];
  for (const { 0: name, 1: value } of given) {
    if (Array.isArray(value)) value.forEach((one) => headers.push([name, `${one}`]));
    else headers.push([name, `${value}`]);
  }
  if (headers.some((pair) => LINE_BREAK.test(pair.join()))) throw unsendable("header-line-break");
  return headers;
}

/** @param {[string, string]} header */
const isType = (header) => header[0].toLowerCase() === "content-type";

/**
 * @param {unknown} value
 * @param {{statusCode: number, headerValues: any}} context
 * @param {string} template The value of `handler_template`.
 * @returns {Reply}
 */
function replyOf(value, { statusCode, headerValues }, template) {
  const isExpress = template === "node22";
  const isScalar = isExpress && (typeof value === "number" || typeof value === "boolean");
  const { 0: content, 1: isJson } = isScalar ? [JSON.stringify(value), true] : contentOf(value);
  const headers = headersOf(headerValues, isExpress);
  if (isExpress && [204, 205, 304].includes(Number(statusCode))) {
    return { status: statusCode, headers: headers.filter((header) => !isType(header)), content: "" };
  }
  const type = headers.find(isType);
  const isEmpty = value === undefined || value === null;
  if (type && isExpress) type[1] = expressType(type[1], typeof content === "string" && value !== undefined);
  else if (!type && isJson) headers.push(["content-type", isExpress ? `${JSON_TYPE}; charset=utf-8` : JSON_TYPE]);
  else if (!type && !(isExpress && isEmpty)) return withType({ status: statusCode, headers, content }, typeOf(content, template), template);
  return { status: statusCode, headers, content };
}

module.exports = { TEXT, JSON_TYPE, BYTES, detected, contentOf, replyOf, withType };
