// Unpacks the tasks of callers that run version 0.7.
const { Mistake } = require("../calls/mistake.js");
const host = require("../node/host.js");
const { moduleApi, sources } = /** @type {any} */ (require("../node/loader.js"));
const { builtIn } = /** @type {any} */ (require("../node/registry.js"));
const { revive } = require("./values.js");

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

module.exports = { unpack };
