// The modules `fs` and `fs/promises`. All forms do their work immediately, because a function's files are small or in memory.
const { isBytes, asText, asContent } = require("./bytes.js");
const { coded, invalidType, checkFunction, unsupported } = require("./errors.js");
const hooks = require("./hooks.js");
const host = require("./host.js");
const { located } = require("./pending.js");

/** @typedef {string | number | URL | Uint8Array} Path */
/** @typedef {Record<string, any>} Options */

/** @type {Record<number, string>} */
const ERRORS = {
  1: "EPERM: operation not permitted",
  2: "ENOENT: no such file or directory",
  5: "EIO: i/o error",
  12: "ENOMEM: not enough memory",
  13: "EACCES: permission denied",
  16: "EBUSY: resource busy or locked",
  17: "EEXIST: file already exists",
  18: "EXDEV: cross-device link not permitted",
  20: "ENOTDIR: not a directory",
  21: "EISDIR: illegal operation on a directory",
  22: "EINVAL: invalid argument",
  24: "EMFILE: too many open files",
  28: "ENOSPC: no space left on device",
  30: "EROFS: read-only file system",
  36: "ENAMETOOLONG: name too long",
  39: "ENOTEMPTY: directory not empty",
  40: "ELOOP: too many symbolic links encountered",
};
const constants = { F_OK: 0, R_OK: 4, W_OK: 2, X_OK: 1, COPYFILE_EXCL: 1, S_IFMT: 0o170000, S_IFREG: 0o100000, S_IFDIR: 0o40000, S_IFLNK: 0o120000 };

/** @param {Path} path */
function nameOf(path) {
  if (typeof path === "string" || isBytes(path)) return asText(path);
  if (typeof path === "object" && path?.protocol === "file:") return host.unescape(path.pathname);
  throw invalidType("path", "a string, a Buffer or a file URL", path);
}

/** @param {string} path */
function exists(path) {
  try {
    host.files.stat(path);
    return true;
  } catch {
    return false;
  }
}

/** @param {string} path */
const isOwn = (path) => !path.startsWith("/") || path.startsWith(host.folder) || path.startsWith("/home/app/function");

/** OpenFaaS's templates keep the code in /home/app/function and run it from /home/app, so such paths mean the function's folder. @param {string} path */
function locate(path) {
  if (hooks.isWorker && `${path}/`.startsWith(`${hooks.callerFolder}/`)) path = host.folder + path.slice(hooks.callerFolder.length);
  hooks.ownFiles.areUsed ||= isOwn(path);
  const [prefix] = path.replace(`${host.folder}/`, "./").match(/^(\/home\/app\/|(\.\/)*)function(?=\/|$)/) ?? [];
  return prefix && !exists(prefix) ? `.${path.replace(`${host.folder}/`, "./").slice(prefix.length)}` : path;
}

/** Runs a function of the host and converts its error. @template T @param {string} syscall @param {Path} path @param {(path: string) => T} work */
function attempt(syscall, path, work, isChange = ["mkdir", "rename", "rmdir", "unlink"].includes(syscall)) {
  const name = nameOf(path);
  try {
    const result = work(locate(name));
    hooks.ownFiles.areChanged ||= isChange && (isOwn(name) || syscall === "rename");
    return result;
  } catch (number) {
    if (typeof number !== "number") throw number;
    const text = ERRORS[number] ?? `UNKNOWN: system error ${number}`;
    throw Object.assign(new Error(`${text}, ${syscall} '${name}'`), { errno: -number, code: text.split(":")[0], syscall, path: name });
  }
}

/** @param {string | Options | null | undefined} options @returns {Options} */
const optionsOf = (options) => (typeof options === "string" ? { encoding: options } : (options ?? {}));

class Entry {
  #type;
  /** @param {number} mode */
  constructor(mode) {
    this.#type = mode & constants.S_IFMT;
  }
  isFile() {
    return this.#type === constants.S_IFREG;
  }
  isDirectory() {
    return this.#type === constants.S_IFDIR;
  }
  isSymbolicLink() {
    return this.#type === constants.S_IFLNK;
  }
  isCharacterDevice() {
    return this.#type === 0o20000;
  }
  isBlockDevice() {
    return this.#type === 0o60000;
  }
  isFIFO() {
    return this.#type === 0o10000;
  }
  isSocket() {
    return this.#type === 0o140000;
  }
}

class Stats extends Entry {
  /** @param {number[]} numbers */
  constructor([mode, size, uid, gid, atimeMs, mtimeMs, ctimeMs]) {
    super(mode);
    const [atime, mtime, ctime] = [atimeMs, mtimeMs, ctimeMs].map((time) => new Date(Math.round(time)));
    Object.assign(this, { mode, uid, gid, size, atimeMs, mtimeMs, ctimeMs, birthtimeMs: ctimeMs, atime, mtime, ctime, birthtime: ctime });
  }
}

class Dirent extends Entry {
  /** @param {string} parentPath @param {string} name */
  constructor(parentPath, name) {
    super(attempt("lstat", `${parentPath}/${name}`, host.files.lstat)[0]);
    this.name = name;
    this.parentPath = this.path = parentPath;
  }
}

/** @param {Path} path @param {string | Options} [options] @returns {any} */
function readFile(path, options) {
  const { encoding } = optionsOf(options);
  const content = path === 0 || path === "/dev/stdin" ? hooks.input() : attempt("open", path, host.files.read);
  if (/^utf-?8$/i.test(encoding)) return asText(content);
  const buffer = require("./buffer.js").Buffer.from(content);
  return encoding && encoding !== "buffer" ? buffer.toString(encoding) : buffer;
}

/** @param {Path} path @param {unknown} data @param {string | Options} [options] */
function writeFile(path, data, options) {
  const { encoding, flag = "w", mode = 0o666 } = optionsOf(options);
  if (typeof data !== "string" && !ArrayBuffer.isView(data)) throw invalidType("data", "a string or a Buffer", data);
  const content = asContent(typeof data === "string" && encoding ? require("./buffer.js").Buffer.from(data, encoding) : data);
  if (path === 1 || path === "/dev/stdout") hooks.write(content, false);
  else if (path === 2 || path === "/dev/stderr") hooks.write(content, true);
  else attempt("open", path, (name) => host.files.write(name, content, flag, mode), true);
}

/** @param {"stat" | "lstat"} syscall */
const statter = (syscall) => (/** @type {Path} */ path, /** @type {Options} */ options = {}) =>
  options.throwIfNoEntry === false && !existsSync(path) ? undefined : new Stats(attempt(syscall, path, host.files[syscall]));

/** @param {Path} path */
function existsSync(path) {
  try {
    return exists(locate(nameOf(path)));
  } catch {
    return false;
  }
}

/** @param {Path} path @param {string | Options} [options] */
function readdir(path, options) {
  const { withFileTypes, recursive } = optionsOf(options);
  const root = nameOf(path);
  const list = (/** @type {string} */ folder) => attempt("scandir", folder, host.files.list).sort();
  if (!withFileTypes && !recursive) return list(root);
  const entriesOf = (/** @type {string} */ folder) => list(folder).map((name) => new Dirent(folder, name));
  const entries = entriesOf(root);
  for (const entry of recursive ? entries : []) if (entry.isDirectory()) entries.push(...entriesOf(`${entry.path}/${entry.name}`));
  return withFileTypes ? entries : entries.map((entry) => `${entry.path}/${entry.name}`.slice(root.length + 1));
}

/** Returns the first folder created if `recursive` is set. @param {Path} path @param {Options} [options] @returns {string | undefined} */
function mkdir(path, options) {
  if (!options?.recursive) return void attempt("mkdir", path, host.files.mkdir);
  const { resolve, dirname } = require("./path.js");
  const folder = resolve(nameOf(path));
  if (statter("stat")(folder, { throwIfNoEntry: false })?.isDirectory()) return undefined;
  const first = existsSync(dirname(folder)) ? folder : mkdir(dirname(folder), options);
  mkdir(folder);
  return first;
}

/** @param {Path} path @param {Options} [options] */
function rm(path, { recursive, force } = {}) {
  const name = nameOf(path);
  let entry;
  try {
    entry = new Entry(attempt("lstat", name, host.files.lstat)[0]);
  } catch (error) {
    if (force && /** @type {any} */ (error).code === "ENOENT") return;
    throw error;
  }
  if (!entry.isDirectory()) return attempt("unlink", name, host.files.unlink);
  if (!recursive) throw coded(Error, "ERR_FS_EISDIR", `\`${name}\` is a folder; pass \`{ recursive: true }\` to remove it`, { path: name });
  for (const inner of readdir(name)) rm(`${name}/${inner}`, { recursive, force });
  attempt("rmdir", name, host.files.rmdir);
}

/** @type {Record<string, (...values: any[]) => unknown>} */
const operations = {
  ...{ readFile, writeFile, readdir, mkdir, rm, stat: statter("stat"), lstat: statter("lstat") },
  appendFile: (path, data, options) => writeFile(path, data, { flag: "a", ...optionsOf(options) }),
  access: (path, mode = 0) => attempt("access", path, (name) => host.files.access(name, mode)),
  realpath: (path) => attempt("realpath", path, host.files.realpath),
  unlink: (path) => attempt("unlink", path, host.files.unlink),
  rmdir: (path, options) => (options?.recursive ? rm(path, options) : attempt("rmdir", path, host.files.rmdir)),
  rename: (from, to) => attempt("rename", from, (name) => host.files.rename(name, locate(nameOf(to)))),
  copyFile: (from, to, mode) => writeFile(to, readFile(from), { flag: mode & constants.COPYFILE_EXCL ? "wx" : "w" }),
  mkdtemp(prefix) {
    const folder = nameOf(prefix) + Math.random().toString(36).slice(2, 8).padEnd(6, "0");
    mkdir(folder);
    return folder;
  },
};

/** @type {Record<string, any>} */
const promises = { constants };
/** @type {Record<string, any>} */
const fs = { constants, promises, Stats, Dirent, existsSync };
for (const [name, work] of Object.entries(operations)) {
  fs[`${name}Sync`] = work;
  promises[name] = located(async (...values) => work(...values));
  fs[name] = (/** @type {any[]} */ ...values) => {
    const callback = values.pop();
    checkFunction("callback", callback);
    const { setImmediate } = require("./timers.js");
    try {
      const result = work(...values);
      setImmediate(callback, null, ...(result === undefined ? [] : [result]));
    } catch (error) {
      setImmediate(callback, error);
    }
  };
}
fs.exists = (/** @type {Path} */ path, /** @type {Function} */ callback) => void require("./timers.js").setImmediate(callback, existsSync(path));
const ADVICE = "Read or write the whole file with `readFile` or `writeFile`";
unsupported(fs, "fs", "open openSync read readSync write writeSync createReadStream createWriteStream watch watchFile", ADVICE);
unsupported(promises, "fs.promises", "open watch", ADVICE);

module.exports = fs;
