// Packs a function with everything that it can reach, so that workers never have to run the program itself.
//
// Whatever cannot be copied becomes a `refused` node, which only causes an error if an item uses it (unpack.js).
const { Mistake } = require("../calls/mistake.js");
const host = require("../node/host.js");
const { moduleApi, scopes } = /** @type {any} */ (require("../node/loader.js"));
const { extract, placesOf } = require("./code.js");
const { builtInPaths, isChanged, patches, processState } = require("./environment.js");
const { ITEM, TASK, Writer, describe, isOwnFunction, propertiesOf, propertyOf } = require("./graph.js");
const { IMPLICIT } = require("./scopes.js");
const { kindOf, reject } = require("./values.js");

/** @typedef {import("./graph.js").Node} Node */
/** @typedef {import("./graph.js").Reference} Reference */

const MAX_KIB = 512;
/** The size of a reference to a node, which does not count towards the limit. */
const REFERENCE_BYTES = 8;

/** Returns the function whose `prototype` this is, if the program defines it. @param {any} value */
function constructorOf(value) {
  const type = typeof value === "object" && propertyOf(value, "constructor").value;
  return isOwnFunction(type) && type.prototype === value ? type : undefined;
}

/** Returns a top-level or global variable, or undefined if it does not exist yet. @param {string} file @param {string} name */
function lookUp(file, name) {
  try {
    return { value: (scopes.get(file) ?? globalThis.eval)(name) };
  } catch {
    return undefined;
  }
}

class Task {
  table = new Writer(TASK, (value) => this.#describe(value));
  /** Whether the caller runs the items that workers refuse, instead of failing them (docs/functions/javascript.md). */
  mayRunInCaller = false;
  /** The number of arguments that the function can see. */
  arity;
  #main;
  #builtIns = builtInPaths();
  /** @type {Record<string, {variables: Record<string, Reference>, modules: Record<string, Reference>}>} */
  #files = Object.create(null);
  /** The changed properties of built-in objects. @type {[Reference, unknown[]][]} */
  #patches = [];
  /** The globals that the program has set, and that no function has mentioned yet. */
  #globals = new Set(Object.getOwnPropertyNames(globalThis).filter((key) => isChanged(globalThis, key)));
  /** The methods that their classes recreate. @type {Map<unknown, Node>} */
  #methods = new Map();
  /** The variable that leads to each node, for errors. @type {string[]} */
  #names = [];

  /** @param {Function} main */
  constructor(main) {
    if (typeof main !== "function" || !(isOwnFunction(main) || this.#builtIns.has(main))) throw new Mistake("map-not-a-function");
    this.arity = placesOf(main)[0]?.definition.arity ?? Infinity;
    for (const { owner, keys } of patches()) this.#patch(owner, keys);
    this.#main = this.table.add(main);
  }

  /** Returns an item as text, with its table. The code that it needs is added to the task. @param {unknown} item @returns {{text: string, values: unknown[]}} */
  packItem(item) {
    const size = this.table.nodes.length;
    const isCode = (/** @type {unknown} */ value) => typeof value === "function" || this.#builtIns.has(value) || constructorOf(value);
    const inTask = (/** @type {unknown} */ value) => this.table.references.get(value) ?? (isCode(value) ? this.table.add(value) : undefined);
    const writer = new Writer(ITEM, (value, refer) => describe(value, refer, ITEM) ?? reject(value), inTask);
    const text = writer.pack(item);
    // That code may refer to parts of the item.
    return this.table.nodes.length > size ? this.packItem(item) : { text, values: writer.values };
  }

  /** Call this after packing the items. @param {Reference} array The function's third argument. */
  pack(array) {
    const { nodes } = this.table;
    const text = JSON.stringify({ main: this.#main, array, nodes, files: this.#files, patches: this.#patches, process: processState(), folder: host.folder });
    if (text.length - nodes.length * REFERENCE_BYTES > MAX_KIB << 10) throw new Mistake("map-too-large", { limit: MAX_KIB });
    return text;
  }

  /** @param {object} owner @param {(string | symbol)[]} keys */
  #patch(owner, keys) {
    this.mayRunInCaller = true;
    this.#patches.push([this.table.refer(owner), propertiesOf(owner, this.table.refer, keys)]);
  }

  /** @param {any} value @returns {Node} */
  #describe(value) {
    const { nodes, values } = this.table;
    const [name, firstNew] = [this.#names[nodes.length], values.length];
    const node = this.#nodeOf(value);
    for (let index = firstNew; index < values.length; index++) this.#names[index] ??= name;
    if (node) return node;
    this.mayRunInCaller ||= host.isProxy(value) || isOwnFunction(value);
    const isFunction = typeof value === "function";
    return { $: "refused", name: name || (isFunction && value.name) || kindOf(value), kind: kindOf(value), isFunction, isArray: Array.isArray(value) };
  }

  /** @param {any} value @returns {Node} */
  #nodeOf(value) {
    const { refer } = this.table;
    if (this.#builtIns.has(value)) return { $: "builtIn", path: this.#builtIns.get(value) };
    if (host.isProxy(value)) return undefined;
    if (typeof value === "function") return this.#functionNode(value);
    if (constructorOf(value)) return { $: "prototype", owner: refer(value.constructor), ...this.#state(value, Reflect.ownKeys(value)) };
    const node = describe(value[Symbol.toStringTag] === "Module" ? { ...value } : value, refer, TASK);
    const hasAccessors = node?.$ && node.properties?.some((/** @type {unknown[]} */ property) => property.length > 3);
    this.mayRunInCaller ||= Boolean(hasAccessors) || ArrayBuffer.isView(value);
    return node;
  }

  /** Describes what may have changed since a function or its prototype was defined. @param {object} value @param {(string | symbol)[]} keys */
  #state(value, keys) {
    const { refer } = this.table;
    const parent = Object.getPrototypeOf(value);
    const inherits = typeof value === "function" ? isOwnFunction(parent) : parent !== Object.prototype;
    return { properties: propertiesOf(value, refer, keys), ...(inherits && { prototype: refer(parent) }), ...(!Object.isExtensible(value) && { isClosed: true }) };
  }

  /** @param {Function} value @returns {Node} */
  #functionNode(value) {
    const node = this.#methods.get(value) ?? this.#codeNode(value);
    if (!node) return undefined;
    const { prototype } = value;
    const isBare = prototype?.constructor === value && Reflect.ownKeys(prototype).length === 1 && Object.getPrototypeOf(prototype) === Object.prototype;
    const isDefault = (/** @type {string | symbol} */ key) =>
      key === "prototype" ? isBare || /Generator/.test(kindOf(value)) : key === "length" && !propertyOf(value, key).writable;
    const keys = Reflect.ownKeys(value).filter((key) => !isDefault(key));
    return { ...node, ...this.#state(value, keys) };
  }

  /** @param {Function} value @returns {Node} */
  #codeNode(value) {
    const places = placesOf(value);
    if (places.length === 0) return undefined;
    const { file, definition } = places[0];
    const usesThis = (/** @type {string} */ name) => {
      const callee = lookUp(file, name)?.value;
      return isOwnFunction(callee) && /\bthis\b/.test(Function.prototype.toString.call(callee));
    };
    const versions = places.map((place) => extract(place, usesThis));
    const { text, line, topLevel, required } = versions[0];
    const locals = new Map(versions.flatMap((version) => [...version.locals]));
    if (definition.hasPrivateStatics || [...locals.keys()].some((name) => IMPLICIT.includes(name) || name.startsWith("#"))) return undefined;

    const isShadowing = [...locals].some(([name, kind]) => name in globalThis || ((kind === "header" || places.length > 1) && lookUp(file, name)));
    this.mayRunInCaller ||= isShadowing || !scopes.has(file) || definition.statics.length > 0 || topLevel.has("eval") || Boolean(definition.heritage);
    this.#files[file] ??= { variables: Object.create(null), modules: Object.create(null) };
    for (const name of topLevel) this.#addVariable(file, name);
    for (const specifier of required) this.#addModule(file, specifier);
    for (const key of this.#globals) if (text.split(/[^\p{ID_Continue}$]+/u).includes(key) && this.#globals.delete(key)) this.#patch(globalThis, [key]);
    if (definition.kind === "class") this.#addMethods(value, places.map((place) => place.definition));
    const parent = definition.heritage && this.table.refer(Object.getPrototypeOf(value));
    return { $: "function", file, line, text, locals: [...locals.keys()], parent, isStrict: definition.scope.isStrict };
  }

  /** @param {string} file @param {string} name */
  #addVariable(file, name) {
    const { variables } = this.#files[file];
    const found = !(name in variables) && name !== "require" && name !== "$value" && lookUp(file, name);
    if (!found || (name in globalThis && Object.is(found.value, Reflect.get(globalThis, name)))) return;
    variables[name] = this.table.refer(found.value);
    if (Object(found.value) === found.value) this.#names[variables[name][0]] ??= name.replace("$mport", "import");
  }

  /** Adds a file that a function requires, if the caller has loaded it and so may have changed it. @param {string} file @param {string} specifier */
  #addModule(file, specifier) {
    const { cache, resolve } = moduleApi.createRequire(file);
    try {
      const loaded = cache[resolve(specifier)];
      if (!loaded) return;
      this.#files[file].modules[specifier] = this.table.refer(loaded.exports);
      this.mayRunInCaller = true;
    } catch {
      // The worker reports a missing file if it needs it.
    }
  }

  /** Methods must come from their class, for the sake of `super` and private names. @param {Function} type @param {unknown[]} definitions */
  #addMethods(type, definitions) {
    const { refer } = this.table;
    [type, type.prototype].forEach((home, side) => {
      for (const key of Reflect.ownKeys(home)) {
        for (const [slot, method] of Object.entries(propertyOf(home, key))) {
          if (!isOwnFunction(method) || !placesOf(method).some(({ definition }) => definitions.includes(definition.owner))) continue;
          const isInPlace = typeof key === "symbol" || [key, `${slot} ${key}`].includes(method.name);
          if (isInPlace) this.#methods.set(method, { $: "method", owner: refer(type), side, key: refer(key), slot });
        }
      }
    });
  }
}

module.exports = { Task };
