// The module `url`, including the older `parse`, `format` and `resolve`.
const { URL, URLSearchParams } = require("../web/url.js");
const { coded, invalidType } = require("./errors.js");
const host = require("./host.js");
const querystring = require("./querystring.js");

const SLASHED = /^(https?|ftp|gopher|file|wss?):$/;

class Url {
  constructor() {
    for (const name of "protocol slashes auth host port hostname hash search query pathname path href".split(" ")) Reflect.set(this, name, null);
  }
  format() {
    return format(this);
  }
}

/** @param {string} text @param {boolean} [parsesQuery] @param {boolean} [slashesDenoteHost] */
function parse(text, parsesQuery, slashesDenoteHost) {
  if (typeof text !== "string") throw invalidType("url", "a string", text);
  /** @type {any} */
  const url = new Url();
  const escaped = text.trim().replace(/^[^?#]*/, (start) => start.replaceAll("\\", "/")).replace(/[\t\n\r "'<>\\^`{|}]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);
  const [, protocol, middle, search = null, hash = null] = escaped.match(/^([a-z0-9.+-]+:)?([^?#]*)(\?[^#]*)?(#.*)?$/is) ?? [];
  Object.assign(url, { protocol: protocol?.toLowerCase() ?? null, search, hash, pathname: middle || null });
  if (middle.startsWith("//") && (protocol || slashesDenoteHost)) url.slashes = true;
  if (url.slashes || (protocol && !SLASHED.test(url.protocol) && url.protocol !== "javascript:")) {
    const [, auth, name, port, path] = middle.slice(url.slashes ? 2 : 0).match(/^(?:([^/]*)@)?([^/]*?)(?::(\d*))?(\/.*)?$/s) ?? [];
    const hostname = /[^ -~]/.test(name) ? domainToASCII(name) : name.toLowerCase();
    Object.assign(url, { auth: auth ? host.unescape(auth) : null, host: hostname + (port ? `:${port}` : ""), port: port || null });
    Object.assign(url, { hostname: hostname.replace(/^\[|\]$/g, ""), pathname: path ?? (hostname && SLASHED.test(url.protocol) ? "/" : null) });
  }
  url.query = parsesQuery ? querystring.parse(search?.slice(1)) : (search?.slice(1) ?? null);
  url.path = (url.pathname ?? "") + (search ?? "") || null;
  url.href = format(url);
  return url;
}

/** @param {any} url @param {Record<string, boolean>} [options] @returns {string} */
function format(url, { auth = true, fragment = true, search = true, unicode = false } = {}) {
  if (typeof url === "string") return parse(url).href;
  if (url instanceof URL) {
    /** @type {any} */
    const { href, hostname } = Object.assign(new URL(url), !auth && { username: "", password: "" }, !fragment && { hash: "" }, !search && { search: "" });
    return unicode && hostname.includes("xn--") ? href.replace(/(?<=\/\/([^/@]*@)?)[^/@:]+(?=(:\d+)?(\/|$))/, host.domainToUnicode(hostname)) : href;
  }
  const prefixed = (/** @type {string} */ sign, /** @type {string} */ text) => (!text || text.startsWith(sign) ? text || "" : sign + text);
  const protocol = url.protocol ? url.protocol.replace(/:?$/, ":") : "";
  const name = url.host || (url.hostname ? url.hostname.replace(/^[^[]*:.*/, "[$&]") + prefixed(":", String(url.port ?? "")) : "");
  const authority = name && (url.auth ? `${encodeURIComponent(url.auth).replaceAll("%3A", ":")}@` : "") + name;
  const hasSlashes = url.slashes || (SLASHED.test(protocol) && (name || protocol === "file:"));
  const path = (url.pathname ?? "").replace(/[?#]/g, encodeURIComponent);
  const query = prefixed("?", url.search || querystring.stringify(url.query)).replaceAll("#", "%23");
  return protocol + (hasSlashes ? `//${authority}${prefixed("/", path)}` : authority + path) + query + prefixed("#", url.hash);
}

/** @param {string} from @param {string} to */
function resolve(from, to) {
  const href = String(new URL(to, new URL(from, "relative://base/")));
  return href.replace(/^relative:\/\/base\//, from.startsWith("/") || to.startsWith("/") ? "/" : "").replace(/^relative:/, "");
}

/** @param {string} domain */
const domainToASCII = (domain) => host.parseUrl(`http://${domain}`, undefined)?.[6] ?? "";

/** @param {unknown} url */
function fileURLToPath(url) {
  const { protocol, pathname } = /** @type {any} */ (new URL(url));
  if (protocol !== "file:") throw coded(TypeError, "ERR_INVALID_URL_SCHEME", "the URL must start with file:");
  if (/%2f/i.test(pathname)) throw coded(TypeError, "ERR_INVALID_FILE_URL_PATH", "a file URL must not contain an encoded slash");
  return host.unescape(pathname);
}

/** @param {string} path */
function pathToFileURL(path) {
  const absolute = require("./path.js").resolve(path).replace(/\/?$/, (slash) => (path.endsWith("/") ? "/" : slash));
  return new URL(`file://${encodeURI(absolute).replace(/[?#]/g, encodeURIComponent)}`);
}

module.exports = { URL, URLSearchParams, Url, parse, format, resolve, fileURLToPath, pathToFileURL, domainToASCII, domainToUnicode: host.domainToUnicode };
