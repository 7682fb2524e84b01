// Recreates a task (task.js) on a worker, and runs its items.
const { Mistake } = require("../calls/mistake.js");
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");
const { moduleApi, sources } = /** @type {any} */ (require("../node/loader.js"));
const { builtIn } = /** @type {any} */ (require("../node/registry.js"));
const { ITEM, RESULT, TYPES, Reader, Writer, describe } = require("./graph.js");
const { reject } = require("./values.js");

/** @typedef {import("./graph.js").Node} Node */

/**
 * Returns the reference to a value that came from the caller, unless any part of it has changed since.
 * @param {unknown} value @param {{nodes: Node[], references: Map<unknown, any>}[]} tables
 * @param {Map<unknown, boolean>} verdicts Whether each value that has been checked is unchanged.
 */
function original(value, tables, verdicts) {
  const find = (/** @type {unknown} */ part) => tables[0].references.get(part) ?? tables[1].references.get(part);
  if (!find(value)) return undefined;
  /** Each part with the one that contains it. @type {Map<unknown, unknown>} */
  const parts = new Map([[value, undefined]]);
  for (const part of parts.keys()) {
    const [index, level = 0] = find(part);
    const node = tables[level].nodes[index];
    if (verdicts.get(part) || (node.$ && !TYPES.includes(node.$))) continue;
    const visit = (/** @type {unknown} */ inner) => {
      if (find(inner) && !parts.has(inner)) parts.set(inner, part);
      return find(inner);
    };
    if (!verdicts.has(part) && JSON.stringify(describe(part, new Writer(RESULT, reject, visit).refer, level)) === JSON.stringify(node)) continue;
    for (let changed = part; changed; changed = parts.get(changed)) verdicts.set(changed, false);
    return undefined;
  }
  for (const part of parts.keys()) verdicts.set(part, true);
  return find(value);
}

class Program extends Reader {
  /** The error for the latest use of something that was not copied, even if the code caught it. @type {Error | undefined} */
  refusal;
  #task;
  /** @type {Map<string, object>} */
  #scopes = new Map();
  /** The properties of each class and of its prototype, as they were defined. @type {Map<unknown, any[]>} */
  #members = new Map();
  #standIns = new Set();

  /** @param {any} task */
  constructor(task) {
    super(task.nodes, []);
    this.#task = task;
    hooks.callerFolder = task.folder;
    if (task.process) {
      const process = Object.assign(require("../node/process.js"), { argv: task.process.argv });
      for (const [name, value] of task.process.env) {
        if (value === null) delete process.env[name];
        else process.env[name] = value;
      }
    }
    for (const [owner, properties] of task.patches) this.define(this.read(owner), properties);
  }

  /** Returns an item's packed result. @param {[number, string]} item */
  async run([index, text]) {
    const [root, nodes] = JSON.parse(text);
    const table = nodes ? new Reader(nodes, [this]) : new Writer(ITEM, (value, refer) => describe(value, refer, ITEM));
    const item = table instanceof Reader ? table.read(root) : root;
    const work = this.read(this.#task.main);
    // Number the parts of a plain item as the caller did, so that the result can refer to them.
    if (table instanceof Writer) table.add(item);
    const result = await work(item, index, this.read(this.#task.array));
    const verdicts = new Map();
    const writer = new Writer(RESULT, (value, refer) => describe(value, refer, RESULT) ?? reject(value), (value) => original(value, [this, table], verdicts));
    return writer.pack(result);
  }

  /** @param {Node} node @returns {any} */
  create(node) {
    if (!node.$) return super.create(node);
    const base = this.shell(node.owner ?? node.parent);
    if (this.#standIns.has(base)) return base;
    switch (node.$) {
      case "builtIn": {
        const [module, ...keys] = /** @type {string[]} */ (node.path);
        return keys.reduce((owner, key) => owner?.[key], module ? builtIn[module]() : globalThis) ?? this.#standIn({ name: keys.join(".") });
      }
      case "function":
        return this.#compile(node, base);
      case "prototype":
        return base.prototype;
      case "method":
        return this.#members.get(base)?.[node.side][this.shell(node.key)]?.[node.slot] ?? this.#standIn({ name: base.name });
      case "refused":
        return this.#standIn(node);
      default:
        return super.create(node);
    }
  }

  /** @param {any} target @param {Node} node */
  fill(target, node) {
    if (this.#standIns.has(target)) return;
    // The program may have deleted methods.
    if (node.$ === "prototype" || node.$ === "function") for (const key of Reflect.ownKeys(target)) if (key !== "length") Reflect.deleteProperty(target, key);
    super.fill(target, node);
  }

  /** @param {string} id @param {Record<string, string>} values */
  #refuser(id, values) {
    return () => {
      throw (this.refusal = new Mistake(id, values));
    };
  }

  /** Returns an object that refuses every use. @param {Node} node */
  #standIn({ name, kind = "Function", isFunction = true, isArray }) {
    const traps = new Proxy({}, { get: () => this.#refuser("map-hidden-state", { name, kind }) });
    const standIn = new Proxy(isFunction ? function () {} : isArray ? [] : {}, traps);
    this.#standIns.add(standIn);
    return standIn;
  }

  /** Returns a file's top-level variables, which are unpacked on first use. @param {string} file */
  #scopeOf(file) {
    const known = this.#scopes.get(file);
    if (known) return known;
    const { variables, modules } = this.#task.files[file];
    const load = moduleApi.createRequire(file);
    const loadCopy = (/** @type {string} */ name) => (Object.hasOwn(modules, name) ? this.read(modules[name]) : load(name));
    /** @type {any} */
    const scope = { __proto__: null, require: Object.assign(loadCopy, load), $value: (/** @type {unknown} */ value) => value };
    for (const [name, reference] of Object.entries(variables)) {
      const set = (/** @type {unknown} */ value) => Object.defineProperty(scope, name, { value, writable: true })[name];
      Object.defineProperty(scope, name, { get: () => set(this.read(reference)), set, configurable: true });
    }
    if (!sources.has(file)) sources.set(file, host.decode(host.files.read(file), false));
    this.#scopes.set(file, scope);
    return scope;
  }

  /** @param {Node} node @param {unknown} parent */
  #compile({ file, line, text, locals, isStrict }, parent) {
    const refused = Object.create(null);
    for (const name of locals) {
      const refuse = this.#refuser("map-variable", { name });
      // The caller's value does not matter once it is overwritten, provided that no other function needs to see the new one.
      const isShared = this.nodes.filter((node) => node.$ && node.locals?.includes(name)).length > 1;
      const overwrite = (/** @type {unknown} */ value) => Object.defineProperty(refused, name, { value, writable: true });
      Object.defineProperty(refused, name, { get: refuse, set: isShared ? refuse : overwrite, configurable: true });
    }
    const scopes = `with (this[0]) ${locals.length > 0 ? "with (this[1])" : ""}`;
    const body = `${isStrict ? '"use strict";' : ""} return (${"\n".repeat(line - 1)}${text}\n)`;
    const value = host.compile(file, `(function () { ${scopes} return ($parent) => {${body}}})`).call([this.#scopeOf(file), refused])(parent);
    this.#members.set(value, [value, value.prototype ?? {}].map(Object.getOwnPropertyDescriptors));
    return value;
  }
}

module.exports = { Program };
