// Packs a function with the top-level variables that it mentions, so that workers never have to run the program itself.
const { Mistake } = require("../calls/mistake.js");
const { brackets, codeOf } = require("../calls/source.js");
const host = require("../node/host.js");
const { moduleApi, scopes, sources } = /** @type {any} */ (require("../node/loader.js"));
const { builtIn } = /** @type {any} */ (require("../node/registry.js"));
const { plain, reject, revive } = require("./values.js");

const MAX_KIB = 512;
const NAME = /(?<![\w$\u00aa-\uffff]|[^.]\.)[A-Za-z_$\u00aa-\uffff][\w$\u00aa-\uffff]*/g;
const NOT_VARIABLES = ["this", "arguments", "require", "module", "exports"];

/** Returns the built-in modules that the program names, and their members, with the paths to them. */
function builtInValues() {
  const found = new Map();
  for (const name of Object.keys(builtIn)) {
    if (![...sources.values()].some((text) => new RegExp(`["':]${name}["']`).test(text))) continue;
    const module = builtIn[name]();
    for (const [key, member] of Object.entries(module)) if (Object(member) === member) found.set(member, [name, key]);
    found.set(module, [name]);
  }
  return found;
}

/**
 * Returns whether `name` may be a variable of an enclosing function or block, which cannot be read from outside.
 * @param {string} name @param {string} before The code before the function.
 */
function mayBeLocal(name, before) {
  const outermost = brackets(before).open[0] ?? before.length;
  const enclosing = before.slice(before.lastIndexOf("\n", outermost) + 1).replace(/\b(if|while|switch)\s*\([^()]*\)|;[^;()]*;[^;()]*\)/g, ";");
  const word = `(?<![\\w$.])${name.replaceAll("$", "\\$")}(?![\\w$])`;
  return new RegExp(`[({][^]*\\b(const|let|var|function|class)\\b([^=;(]*${word}|.*,\\s*${word}\\s*[=;])|${word}\\s*=>|${word}[^()]*\\)\\s*(=>|\\{)`).test(enclosing);
}

/** @param {unknown} main */
function pack(main) {
  if (typeof main !== "function") throw new Mistake("map-not-a-function");
  const builtIns = builtInValues();
  /** Each file's variables as JSON, or null if they cannot be sent. @type {Record<string, Record<string, string | null>>} */
  const files = {};
  const encode = (/** @type {unknown} */ value) => JSON.stringify(builtIns.has(value) ? other(value) : plain(value, other));

  /** @param {any} value @returns {unknown} */
  function other(value) {
    if (builtIns.has(value)) return { $builtIn: builtIns.get(value) };
    if (typeof value === "bigint") return { $literal: `${value}n` };
    if (value === undefined || typeof value === "number" || value instanceof RegExp) return { $literal: String(value) };
    if (typeof value !== "function") return reject(value);
    const text = Function.prototype.toString.call(value);
    // Two functions may have the same text, so prefer the file and line that the engine reports.
    const file = value.fileName ?? [...sources.keys()].find((name) => sources.get(name).includes(text));
    const source = sources.get(file) ?? "";
    const start = source.lastIndexOf(text, value.lineNumber ? source.split("\n", value.lineNumber).join("\n").length : Infinity);
    if (start < 0) throw new Mistake("map-not-a-function");
    const before = codeOf(source).slice(0, start);
    const names = [...new Set(codeOf(text).match(NAME))].filter((name) => !NOT_VARIABLES.includes(name));
    const hidden = names.filter((name) => !(name in globalThis) && mayBeLocal(name, before));
    const variables = (files[file] ??= Object.create(null));
    for (const name of names) {
      if (name in variables || hidden.includes(name)) continue;
      try {
        const found = scopes.get(file)(name);
        if (name in globalThis && Object.is(found, Reflect.get(globalThis, name))) continue;
        variables[name] = null;
        variables[name] = encode(found);
      } catch {
        // It is a keyword or a local name, or it cannot be sent. The worker reports the latter if it needs the value.
      }
    }
    return { $function: { file, line: before.split("\n").length, text, hidden } };
  }

  const task = JSON.stringify({ main: encode(main), files });
  if (task.length > MAX_KIB << 10) throw new Mistake("map-too-large", { limit: MAX_KIB });
  return task;
}

/** @param {string} task @returns {Function} */
function unpack(task) {
  const { main, files } = JSON.parse(task);

  /** Adds variables that are decoded on first use. @param {object} scope @param {[string, string | null][]} variables */
  function define(scope, variables) {
    for (const [name, json] of variables) {
      /** @type {unknown[] | undefined} */
      let known;
      const get = () => {
        if (json === null) throw new Mistake("map-variable", { name });
        return (known ??= [decode(json)])[0];
      };
      const set = (/** @type {unknown} */ value) => {
        known = [value];
      };
      Object.defineProperty(scope, name, { get, set });
    }
    return scope;
  }

  const shared = new Map(Object.entries(files).map(([file, variables]) => {
    if (!sources.has(file)) sources.set(file, host.decode(host.files.read(file), false));
    return [file, define({ __proto__: null, require: moduleApi.createRequire(file) }, Object.entries(variables))];
  }));

  /** @param {{file: string, line: number, text: string, hidden: string[]}} packed */
  function compile({ file, line, text, hidden }) {
    const isMethod = /^(?!(async\s+)?function\b|async\s*\()(async\s+)?[\w$]+\s*\(/.test(text);
    const expression = isMethod ? `Object.values({${text}})[0]` : text;
    const scope = define(Object.create(shared.get(file) ?? null), hidden.map((name) => [name, null]));
    return host.compile(file, `(function () { with (this) return (${"\n".repeat(line - 1)}${expression}\n)})`).call(scope);
  }

  /** @param {string} json */
  const decode = (json) =>
    JSON.parse(json, (key, value) => {
      if (value?.$function) return compile(value.$function);
      if (value?.$literal) return host.compile("<bramble>", value.$literal);
      if (!value?.$builtIn) return revive(key, value);
      const [name, member] = value.$builtIn;
      return member ? builtIn[name]()[member] : builtIn[name]();
    });
  return decode(main);
}

module.exports = { pack, unpack };
