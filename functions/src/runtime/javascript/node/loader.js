// Loads a function's own files as CommonJS, ES modules or JSON, and provides their `require` and `import`.
//
// Errors have the code MODULE_NOT_FOUND, with the field `module` for an unknown module or `file` for a missing file.
const host = require("./host.js");
const pending = require("./pending.js");
const { builtIn } = require("./registry.js");

/** The text of each file that has been compiled, by its name in stack traces. @type {Map<string, string>} */
const sources = new Map();
/** Each file as the engine saw it, with `import` and `export` rewritten. @type {Map<string, {text: string, isStrict: boolean}>} */
const compiled = new Map();
/** Reads the top-level variables of each file, if the program may use `bramble.map`. @type {Map<string, (name: string) => unknown>} */
const scopes = new Map();
/** The modules by their absolute path. @type {Record<string, Module>} */
const cache = Object.create(null);
/** @type {Module | undefined} */
let main;
/** The number of files that are running their top level. */
let depth = 0;

const newNamespace = () => Object.create(null, { [Symbol.toStringTag]: { value: "Module" } });

class Module {
  /** `module.exports`, or the namespace of a file that uses `export`. @type {any} */
  exports = {};
  loaded = false;
  /** Set only in a file that uses `export`. @type {any} */
  namespace;
  /** Set while the file, or one that it imports, is waiting in a top-level `await`. @type {Promise<unknown> | undefined} */
  ready;

  /** @param {string} filename */
  constructor(filename) {
    this.id = this.filename = filename;
    this.path = filename.slice(0, filename.lastIndexOf("/")) || "/";
  }
}

/** @param {string} code @param {string} message @param {object} [fields] */
const failure = (code, message, fields) => Object.assign(new Error(message), { code }, fields);

/** Returns a path relative to the function's folder, if it is inside it. @param {string} path */
const shortName = (path) => (path.startsWith(`${host.folder}/`) ? path.slice(host.folder.length + 1) : path);

/** @param {string} folder @param {string} name */
function absolute(folder, name) {
  const parts = [];
  for (const part of (name.startsWith("/") ? name : `${folder}/${name}`).split("/")) {
    if (part === "..") parts.pop();
    else if (part !== "." && part !== "") parts.push(part);
  }
  return `/${parts.join("/")}`;
}

/** @param {string} path */
function isFile(path) {
  try {
    return (host.files.stat(path)[0] & 0o170000) === 0o100000;
  } catch {
    return false;
  }
}

/** @param {string} specifier */
const isBuiltin = (specifier) => Object.hasOwn(builtIn, specifier.replace(/^node:/, ""));

/** Returns the file that a path stands for, with or without its ending. @param {string} path @returns {string | undefined} */
function fileAt(path, followsPackage = true) {
  const first = (/** @type {string[]} */ endings) => endings.map((ending) => path + ending).find(isFile);
  const packaged = () => {
    if (!followsPackage || !isFile(`${path}/package.json`)) return;
    const start = open(`${path}/package.json`).exports.main;
    return typeof start === "string" ? fileAt(absolute(path, start), false) : undefined;
  };
  return first(["", ".js", ".json"]) ?? packaged() ?? first(["/index.js", ".mjs", ".cjs", "/index.json", "/index.mjs"]);
}

/** Returns the absolute path of a file. @param {string} folder @param {string} specifier */
function resolve(folder, specifier) {
  const name = specifier.startsWith("file://") ? host.unescape(specifier.slice(7)) : specifier;
  if (!/^[./]/.test(name)) {
    for (let parent = folder; `${parent}/`.startsWith(`${host.folder}/`); parent = absolute(parent, "..")) {
      const included = fileAt(absolute(`${parent}/node_modules`, name));
      if (included) return included;
    }
    const { Mistake } = require("../calls/mistake.js");
    const [id, values] = require("./missing.js").explanation(name, fileAt(absolute(folder, name)) !== undefined);
    throw Object.assign(new Mistake(id, values), { code: "MODULE_NOT_FOUND", module: name });
  }
  const path = absolute(folder, name);
  // In OpenFaaS's templates, the function's folder is called `function`.
  const alias = [absolute(host.folder, "../function"), `${host.folder}/function`, "/home/app/function"].find((one) => path.startsWith(`${one}/`));
  const found = fileAt(path) ?? (alias && fileAt(host.folder + path.slice(alias.length)));
  if (!found) throw failure("MODULE_NOT_FOUND", `the function has no file \`${shortName(path)}\``, { file: shortName(path) });
  return found;
}

/** @param {string} folder @param {string} specifier @returns {Pick<Module, "exports"> & Partial<Module>} */
function find(folder, specifier) {
  if (typeof specifier !== "string") throw require("./errors.js").invalidType("id", "a string", specifier);
  return isBuiltin(specifier) ? { exports: builtIn[specifier.replace(/^node:/, "")]() } : open(resolve(folder, specifier));
}

/** Returns the `require` of the files in a folder. @param {string} folder */
function requirer(folder) {
  const load = (/** @type {string} */ specifier) => {
    const { exports, ready } = find(folder, specifier);
    if (!ready) return exports;
    throw failure("ERR_REQUIRE_ASYNC_MODULE", `\`${specifier}\` uses \`await\` outside a function, so load it with \`import\` instead of \`require\``);
  };
  return Object.assign(load, { cache, main, resolve: (/** @type {string} */ name) => (isBuiltin(name) ? name : resolve(folder, name)) });
}

/** @type {WeakMap<object, object>} */
const namespaces = new WeakMap();

/** Returns what `import * as` gives for a module. @param {Pick<Module, "exports"> & Partial<Module>} module @returns {any} */
function namespaceOf({ namespace, exports }) {
  if (namespace) return namespace;
  const isObject = Object(exports) === exports;
  const known = isObject && namespaces.get(exports);
  if (known) return known;
  const created = newNamespace();
  for (const name of isObject && !Array.isArray(exports) ? Object.getOwnPropertyNames(exports).sort() : []) {
    if (name !== "default") expose(created, name, () => exports[name], Object.prototype.propertyIsEnumerable.call(exports, name));
  }
  expose(created, "default", () => exports);
  if (isObject) namespaces.set(exports, created);
  return created;
}

/** @param {object} target @param {string} name @param {() => unknown} get */
function expose(target, name, get, enumerable = true) {
  Object.defineProperty(target, name, { get, enumerable, configurable: true });
}

/** Returns `import(…)` with the property `meta`. @param {Module} module */
function importer(module) {
  const load = pending.located(async (/** @type {unknown} */ specifier) => {
    await undefined;
    const found = find(module.path, String(specifier));
    await found.ready;
    return namespaceOf(found);
  });
  const urlOf = (/** @type {string} */ path) => `file://${encodeURI(path).replace(/[?#]/g, encodeURIComponent)}`;
  const locate = (/** @type {string} */ name) => (isBuiltin(name) ? name.replace(/^(node:)?/, "node:") : urlOf(absolute(module.path, name)));
  const meta = { dirname: module.path, filename: module.filename, main: module === main, resolve: locate, url: urlOf(module.filename) };
  return Object.assign(load, { meta, share: scopes.set.bind(scopes, shortName(module.filename)) });
}

/** Returns the statement that adds a file to `scopes`, if that is needed. @param {string} text */
function sharing(text) {
  if (![...sources.values()].some((source) => source.includes("bramble") && /\bmap\b/.test(source))) return "";
  const code = text.slice(require("../calls/source.js").codeOf(text).search(/\S/));
  return `${/^["']use strict["']/.exec(code) ?? ""}; $mport.share(($name) => eval($name));`;
}

/**
 * Compiles a file inside a wrapper, which is asynchronous only if the file uses `await` outside a function.
 * The wrapper starts on the first line, so that line numbers stay the same.
 * @param {string} file @param {string} text @param {(keyword: string, text: string) => string} wrap
 */
function compile(file, text, wrap) {
  try {
    // Outside an asynchronous function, `await (x)` would compile as a call.
    const probe = text.replace(/await(?<![.\w$]await|\bfor\s+await)(?=\s*[([`])/g, "await void ");
    if (probe !== text) host.compile(file, wrap("", probe));
    return { run: host.compile(file, wrap("", text)), isAsync: false };
  } catch (error) {
    if (!(error instanceof SyntaxError && /\bawait\b/.test(text))) throw error;
    return { run: host.compile(file, wrap("async ", text)), isAsync: true };
  }
}

/** @param {Module} module @param {string} file @param {string} text */
function compileCommon(module, file, text) {
  compiled.set(file, { text, isStrict: false });
  const { run, isAsync } = compile(file, text, (keyword, body) => `(function ($mport) { return ${keyword}function (exports, require, module, __filename, __dirname) {${sharing(text)}${body}\n}})`);
  return () => {
    const result = run(importer(module)).call(module.exports, module.exports, requirer(module.path), module, module.filename, module.path);
    return isAsync ? result : undefined;
  };
}

/** @typedef {ReturnType<typeof import("./esm.js").rewrite>} Parsed */

/** @param {Module} module @param {string} file @param {Parsed} parsed */
function compileModule(module, file, parsed) {
  const { text, exports } = parsed;
  compiled.set(file, { text, isStrict: true });
  const getters = exports.map(([variable]) => `() => ${variable}`).join();
  const wrap = (/** @type {string} */ keyword, /** @type {string} */ body) =>
    `(function ($mport, $export, $value) { with (this) return ${keyword}function* () {"use strict"; $export(${getters}); yield; ${sharing(text)}${body}\n}})`;
  const result = compile(file, text, wrap);
  return () => runModule(module, file, parsed, result);
}

/**
 * Runs an ES module as a generator: the first step publishes its exports, so that circular imports work, and the second runs its code.
 * @param {Module} module @param {string} file @param {Parsed} parsed @param {ReturnType<typeof compile>} result
 * @returns {Promise<unknown> | undefined}
 */
function runModule(module, file, { requests, exports, hasExports }, { run, isAsync }) {
  const namespace = newNamespace();
  const scope = Object.create(null);
  const isStrict = file.endsWith(".mjs");
  // Beginners mix both styles in one file.
  if (!isStrict) Object.assign(scope, { require: requirer(module.path), module, exports: module.exports, __filename: module.filename, __dirname: module.path });
  if (hasExports || isStrict) module.exports = module.namespace = namespace;

  const links = requests.map((request) => {
    /** @type {ReturnType<typeof find> | undefined} */
    let found;
    const target = () => (found ??= find(module.path, request.specifier));
    const getter = (/** @type {string} */ name) => () => (name === "*" ? namespaceOf(target()) : namespaceOf(target())[name]);
    for (const [name, here] of request.imports) expose(scope, here, getter(name));
    for (const [name, here] of request.exports) expose(namespace, here, getter(name));
    return { ...request, target, getter };
  });
  const publish = (/** @type {(() => unknown)[]} */ ...values) => exports.forEach(([, name], index) => expose(namespace, name, values[index]));
  const steps = run.call(scope, importer(module), publish, (/** @type {unknown} */ value) => value)();
  steps.next();

  const waits = links.flatMap((link) => {
    try {
      const target = link.target();
      const names = namespaceOf(target);
      for (const name of link.exportsAll ? Object.keys(names) : []) {
        if (name !== "default" && !(name in namespace)) expose(namespace, name, link.getter(name));
      }
      // A module in a cycle may not have all its exports yet.
      const missing = target.loaded !== false && [...link.imports, ...link.exports].find(([name]) => name !== "*" && !(name in names));
      if (missing) throw Object.assign(new SyntaxError(`\`${link.specifier}\` has no export named \`${missing[0]}\``), { code: "ERR_MISSING_EXPORT", module: link.specifier, export: missing[0] });
      return target.ready ?? [];
    } catch (error) {
      if (error instanceof Error) error.stack = `${error.stack?.replace(/^.*<bramble>.*\n?[^]*/m, (rest) => `    at ${file}:${link.line}:1\n${rest}`)}`;
      throw error;
    }
  });
  // A namespace lists its names in alphabetical order.
  for (const name of Object.keys(namespace).sort()) {
    const property = Object.getOwnPropertyDescriptor(namespace, name) ?? {};
    delete namespace[name];
    Object.defineProperty(namespace, name, property);
  }
  if (isAsync || waits.length > 0) return Promise.all(waits).then(() => steps.next());
  steps.next();
}

/**
 * Compiles a file. `start` runs it, and returns a promise if it has not finished. `requests` are its `import` statements.
 * @param {Module} module
 * @returns {{file: string, start: () => Promise<unknown> | undefined, requests: Parsed["requests"]}}
 */
function prepare(module) {
  const file = shortName(module.filename);
  const source = host.decode(host.files.read(module.filename), false).replace(/^\uFEFF/, "");
  if (file.endsWith(".json")) {
    try {
      module.exports = JSON.parse(source);
    } catch (error) {
      throw Object.assign(new SyntaxError(`${file}: ${/** @type {Error} */ (error).message}`), { code: "ERR_INVALID_JSON_FILE", file });
    }
    return { file, start: () => undefined, requests: [] };
  }
  sources.set(file, source);
  const text = source.replace(/^#!/, "//");
  if (!file.endsWith(".mjs") && !/\bimport\s*\(/.test(text)) {
    try {
      return { file, start: compileCommon(module, file, text), requests: [] };
    } catch (error) {
      if (!/\b(import|export)\b/.test(text)) throw error;
    }
  }
  const parsed = require("./esm.js").rewrite(file, text);
  const start = parsed.isModule ? compileModule(module, file, parsed) : compileCommon(module, file, parsed.text);
  return { file, start, requests: parsed.requests };
}

/** Compiles a file that is not meant to run. @param {string} filename */
const parse = (filename) => prepare(new Module(filename));

/**
 * Runs a file unless it has run already, and returns its module. Wait for `ready` before using the exports.
 * A file that fails is run again the next time.
 * @param {string} file absolute, or relative to the function's folder
 * @param {boolean} [isMain] whether the file is the program, for `require.main === module`
 */
function open(file, isMain = false) {
  const filename = absolute(host.folder, file);
  if (cache[filename]) return cache[filename];
  if (!isFile(filename)) throw failure("MODULE_NOT_FOUND", `the function has no file \`${shortName(filename)}\``, { file: shortName(filename) });
  const module = (cache[filename] = new Module(filename));
  if (isMain) main = module;
  const finish = () => Object.assign(module, { loaded: true, ready: undefined });
  const forget = (/** @type {unknown} */ error) => {
    delete cache[filename];
    throw error;
  };
  depth++;
  try {
    module.ready = prepare(module).start()?.then(() => void finish(), forget);
    // The code that waits for the module reports the error.
    if (module.ready) module.ready.catch(() => {});
    else finish();
  } catch (error) {
    forget(error);
  } finally {
    depth--;
  }
  if (depth === 0) pending.runTicks();
  return module;
}

/** The module `module`. */
const moduleApi = {
  builtinModules: Object.keys(builtIn),
  isBuiltin,
  createRequire: (/** @type {unknown} */ file) => requirer(absolute(host.folder, `${host.unescape(String(file).replace(/^file:\/\//, ""))}x/..`)),
};

module.exports = { open, parse, resolve, isBuiltin, sources, compiled, scopes, moduleApi };
