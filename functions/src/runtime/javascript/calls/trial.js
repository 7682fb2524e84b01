// Finds out whether the code can start, without running a script or calling a handler.
//
// A failure keeps the previous version in service, so only mistakes that are certain count.
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");
const { isBuiltin, open, parse, resolve, sources } = /** @type {any} */ (require("../node/loader.js"));
const { codeOf } = require("./source.js");

/** @typedef {import("./handler.js").Call} Call */

/** After code with one of these words, the program may have ended, or may have written the file that it requires. */
const UNPREDICTABLE =
  /\b(exit|eval|uncaughtException|(writeFile|appendFile|copyFile|cp|open|rename)(Sync)?|function\s+require)\b/;
/** A bracket, or a whole statement that requires a file. */
const REQUIRES =
  /(?<=(?:^|;)\s*|\b(?:const|let|var)\s+(?:[\w$]+|\{[^{}]*\})\s*=\s*)require\(\s*(["'] *["'])\s*\)|[()[\]{}]/dg;

/** @param {string} id */
const mistake = (id) => new (require("./mistake.js").Mistake)(id);

/** @param {Call} call */
const pass = (call) => call.respond({ status: /** @type {any} */ (undefined), headers: [], content: "" });

/** Fails a trial, unless the import has failed only because no call was running. @param {Call} call @param {any} error */
const fail = (call, error) => (error?.i18n?.id === "javascript.map-outside-call" ? pass(call) : call.fail(error));

/** Yields what a file requires before it can have returned. @param {string} text @param {string} code */
function* requiredBy(text, code) {
  const start = code.slice(0, code.search(new RegExp(`${UNPREDICTABLE.source}|\\breturn\\b|$`)));
  let depth = 0;
  for (const found of start.includes("require(") ? start.matchAll(REQUIRES) : []) {
    const quotes = found.indices?.[1];
    if (!quotes) depth += "([{".includes(found[0]) ? 1 : -1;
    const specifier = quotes && depth === 0 ? text.slice(quotes[0] + 1, quotes[1] - 1) : "";
    if (specifier && !specifier.includes("\\"))
      yield { specifier, line: text.slice(0, found.index).split("\n").length };
  }
}

/**
 * Compiles a file and those that it always loads. Returns false if what follows cannot be predicted.
 * @param {string} path @param {Set<string>} seen
 * @returns {boolean}
 */
function read(path, seen) {
  if (seen.has(path) || path.includes("/node_modules/")) return true;
  seen.add(path);
  const { file, requests } = parse(path);
  const text = sources.get(file) ?? "";
  const code = codeOf(text);
  for (const { specifier, line } of [...requests, ...(file.endsWith(".mjs") ? [] : requiredBy(text, code))]) {
    try {
      if (!isBuiltin(specifier) && !read(resolve(path.slice(0, path.lastIndexOf("/")), specifier), seen)) return false;
    } catch (error) {
      // The error's place is the first of the function's own lines.
      if (error instanceof Error) error.stack = `${error.stack}\n    at ${file}:${line}:1\n`;
      throw error;
    }
  }
  return !UNPREDICTABLE.test(code);
}

/** Returns whether a script only defines a handler, and then fails to export it. @param {string} code */
function lacksExport(code) {
  if (!/\(\s*event\s*,\s*context\b|\b(function|const|let|var)\s+handler?\b/.test(code)) return false;
  let outline = code.replace(/\b(module\s*\.\s*exports|exports|module)\s*\.\s*(?!exports\b)\w+\s*=/g, "name =");
  if (/\b(exports|module)\b/.test(outline)) return false;
  for (let previous = ""; previous !== outline;) {
    previous = outline;
    outline = outline.replace(/\{[^{}]*\}/g, "#");
  }
  // What remains after the definitions of functions must not be able to run anything.
  const definitions =
    /\bfunction\b[\s\w$*]*\([^()]*\)\s*#|(\([^()]*\)|[\w$]+)\s*=>\s*#?|(#\s*=\s*)?\brequire\([^()]*\)|#\s*from\b/g;
  return require("./source.js").suggestsHandler(code) && !/[(#`]|\b(new|this)\b/.test(outline.replace(definitions, ""));
}

/** Throws the error of a script that shows without running it. */
function readScript() {
  const seen = new Set();
  read(`${host.folder}/handler.js`, seen);
  if (seen.size === 1 && lacksExport(codeOf(sources.get("handler.js")))) throw mistake("no-handler");
}

/**
 * Imports a classic handler in its own engine. It passes as soon as it turns to the request, which a trial does not have.
 * @param {Call} call
 */
function importClassic(call) {
  /** @returns {never} */
  const stop = () => {
    pass(call);
    for (;;); // The engine is interrupted once it has responded.
  };
  hooks.input = stop;
  hooks.exit = (code) => {
    if (code !== 0) call.fail(new (require("./mistake.js").Mistake)("exit-code", { code }));
    return stop();
  };
  const process = require("../node/process.js");
  /** @param {string | symbol} name */
  const check = (name) => String(name).startsWith("Http_") && stop();
  process.env = new Proxy(process.env, {
    get: (variables, name) => check(name) || Reflect.get(variables, name),
    has: (variables, name) => check(name) || Reflect.has(variables, name),
    ownKeys: stop,
  });
  const module = open("handler.js");
  const finish = () => (require("./handler.js").handlerOf(module) ? pass(call) : call.fail(mistake("no-handler")));
  if (module.ready) module.ready.then(finish, (/** @type {unknown} */ error) => fail(call, error));
  else finish();
}

module.exports = { pass, fail, readScript, importClassic };
