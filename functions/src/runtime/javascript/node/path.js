// The module `path`, for POSIX paths.
const host = require("./host.js");

/** @param {unknown} path */
function checked(path) {
  if (typeof path !== "string") throw require("./errors.js").invalidType("path", "a string", path);
  return path;
}

/** @param {string} path */
const isAbsolute = (path) => checked(path).startsWith("/");

/** @param {string} path */
function segments(path) {
  /** @type {string[]} */
  const parts = [];
  for (const part of path.split("/")) {
    if (part === "" || part === ".") continue;
    if (part !== "..") parts.push(part);
    else if (parts.length > 0 && parts.at(-1) !== "..") parts.pop();
    else if (!isAbsolute(path)) parts.push(part);
  }
  return parts;
}

/** @param {string} path */
function normalize(path) {
  const root = isAbsolute(path) ? "/" : "";
  const joined = root + segments(path).join("/") || ".";
  return path.endsWith("/") && joined !== "/" ? `${joined}/` : joined;
}

/** @param {string[]} paths */
const join = (...paths) => normalize(paths.filter(checked).join("/"));

/** @param {string[]} paths */
const resolve = (...paths) => `/${segments(paths.reduce((base, path) => (isAbsolute(path) ? path : `${base}/${path}`), host.folder)).join("/")}`;

/** @param {string} from @param {string} to */
function relative(from, to) {
  const [start, end] = [from, to].map((path) => segments(resolve(path)));
  let common = 0;
  while (common < start.length && start[common] === end[common]) common++;
  return [...start.slice(common).fill(".."), ...end.slice(common)].join("/");
}

/** @param {string} path */
function parse(path) {
  const root = isAbsolute(path) ? "/" : "";
  const trimmed = path.replace(/\/+$/, "");
  const slash = trimmed.lastIndexOf("/");
  const base = trimmed.slice(slash + 1);
  const dot = base.lastIndexOf(".");
  const ext = dot > 0 && base !== ".." ? base.slice(dot) : "";
  return { root, dir: slash > 0 ? trimmed.slice(0, slash) : root, base, ext, name: base.slice(0, base.length - ext.length) };
}

/** @param {Partial<ReturnType<typeof parse>>} parts */
function format({ root = "", dir, base, name = "", ext = "" }) {
  const folder = dir || root;
  const file = base || name + (ext && !ext.startsWith(".") ? `.${ext}` : ext);
  return folder === root ? folder + file : `${folder}/${file}`;
}

/** @param {string} path @param {string} [suffix] */
function basename(path, suffix) {
  const { base } = parse(path);
  if (suffix === path) return "";
  return suffix && base !== suffix && base.endsWith(suffix) ? base.slice(0, -suffix.length) : base;
}

const path = {
  ...{ sep: "/", delimiter: ":", isAbsolute, normalize, join, resolve, relative, parse, format, basename },
  dirname: (/** @type {string} */ path) => parse(path).dir || ".",
  extname: (/** @type {string} */ path) => parse(path).ext,
  toNamespacedPath: (/** @type {string} */ path) => path,
};
module.exports = Object.assign(path, { posix: path });
