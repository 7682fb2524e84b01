// Copies values exactly, including their types, shared parts and cycles.
//
// Each object becomes a node in a table. Plain arrays and objects are their own nodes; any other node has its type in `$`.
// Within a node, a value is a JSON primitive, `[text]` for another primitive, or `[index, level]` for a node. There is a table
// for each level: a result can refer to its item, and both can refer to the task.
const host = require("../node/host.js");

/** @typedef {any} Node */
/** @typedef {any} Reference */
/** @typedef {(value: unknown) => Reference} Refer */

const [TASK, ITEM, RESULT] = [0, 1, 2];
const ERRORS = "Error EvalError RangeError ReferenceError SyntaxError TypeError URIError".split(" ");
const VIEWS = Object.getOwnPropertyNames(globalThis).filter((name) => /\d\w*Array$|^DataView$/.test(name));
const TYPES = ["Object", "Array", "Map", "Set", "Date", "RegExp", "ArrayBuffer", ...ERRORS, ...VIEWS, "Buffer"];
const FLAGS = /** @type {const} */ (["writable", "enumerable", "configurable"]);
/** Listing the keys of a longer typed array would take too much memory. */
const LONG_VIEW = 100_000;

/** @param {string} name @returns {any} */
const typeNamed = (name) => Reflect.get(globalThis, name);

/** Returns whether a value is a function that the program defines. @param {unknown} value */
const isOwnFunction = (value) => typeof value === "function" && ![undefined, "", "<bramble>"].includes(Reflect.get(Function.prototype, "fileName", value));

/** @type {WeakMap<Function, boolean>} */
const privateClasses = new WeakMap();

/** @param {Function} type */
function hasPrivateMembers(type) {
  if (!privateClasses.has(type)) privateClasses.set(type, require("../calls/source.js").codeOf(Function.prototype.toString.call(type)).includes("#"));
  return privateClasses.get(type);
}

/** Returns the built-in type that an object is based on, or undefined if it has state that cannot be read. @param {object} value */
function typeOf(value) {
  if (typeof value === "function" || host.isProxy(value)) return undefined;
  for (let link = Object.getPrototypeOf(value); link && link !== Object.prototype; link = Object.getPrototypeOf(link)) {
    if (!Object.hasOwn(link, "constructor")) continue;
    if (!isOwnFunction(link.constructor)) return TYPES.find((name) => typeNamed(name).prototype === link);
    if (hasPrivateMembers(link.constructor)) return undefined;
  }
  return Array.isArray(value) ? "Array" : "Object";
}

/** @param {object} owner @param {string | symbol} key @returns {PropertyDescriptor} */
const propertyOf = (owner, key) => Object.getOwnPropertyDescriptor(owner, key) ?? {};

/** Returns each property as its key, its flags, and its value or accessors. @param {object} owner @param {Refer} refer */
const propertiesOf = (owner, refer, keys = Reflect.ownKeys(owner)) =>
  keys.map((key) => {
    const property = propertyOf(owner, key);
    const flags = FLAGS.reduce((bits, flag, bit) => bits | (Number(property[flag] ?? 0) << bit), 0);
    return [refer(key), flags, ...("value" in property ? [refer(property.value)] : [refer(property.get), refer(property.set)])];
  });

/** Returns what a built-in type stores outside its properties. @param {any} value @param {string} type @param {number} level @returns {unknown[]} */
function contentOf(value, type, level) {
  if (type === "Map") return [...Map.prototype.entries.call(value)].flat();
  if (type === "Set") return [...Set.prototype.values.call(value)];
  if (type === "Date") return [Date.prototype.getTime.call(value)];
  if (type === "RegExp") return [value.source, value.flags];
  if (type === "ArrayBuffer") return [/** @type {any} */ (new Uint8Array(value)).toBase64()];
  if (!ArrayBuffer.isView(value)) return [];
  const { buffer, byteOffset, byteLength, length = byteLength } = /** @type {any} */ (value);
  // Items are often small parts of one large buffer.
  const isPart = level !== TASK && byteLength < buffer.byteLength;
  return isPart ? [buffer.slice(byteOffset, byteOffset + byteLength), 0, length] : [buffer, byteOffset, length];
}

/** Returns the node for a symbol or for data, or undefined if it cannot be copied. @param {any} value @param {Refer} refer @param {number} level @returns {Node} */
function describe(value, refer, level) {
  if (typeof value === "symbol") {
    const name = value.description?.replace("Symbol.", "") ?? "";
    return { $: "symbol", name: value.description, isShared: Symbol.keyFor(value) !== undefined, standard: typeNamed("Symbol")[name] === value && name };
  }
  const type = typeOf(value);
  if (!type) return undefined;
  const prototype = Object.getPrototypeOf(value);
  const isDerived = prototype !== typeNamed(type).prototype;
  const isClosed = !Object.isExtensible(value);
  const keys = ArrayBuffer.isView(value) ? extraKeys(value) : Reflect.ownKeys(value);
  if (!isDerived && !isClosed) {
    const isPlain = (/** @type {string | symbol} */ key) => {
      const { writable, enumerable, configurable } = propertyOf(value, key);
      return typeof key === "string" && key !== "$" && writable && enumerable && configurable;
    };
    if (type === "Array" && keys.length === value.length + 1 && keys.at(-1) === "length") return value.map(refer);
    if (type === "Object" && keys.every(isPlain)) return Object.fromEntries(keys.map((key) => [key, refer(value[key])]));
  }
  const content = contentOf(value, type, level).map(refer);
  return { $: type, content, properties: propertiesOf(value, refer, keys), ...(isDerived && { prototype: refer(prototype) }), ...(isClosed && { isClosed }) };
}

/** Returns the properties that the program has added to a typed array. @param {any} view */
const extraKeys = (view) => (view.length > LONG_VIEW ? [] : Object.keys(view).slice(view.length));

/** Builds a table. */
class Writer {
  /** @type {Node[]} */
  nodes = [];
  /** @type {any[]} */
  values = [];
  /** @type {Map<unknown, Reference>} */
  references = new Map();
  #level;
  #describe;
  #elsewhere;
  /** Whether a value has been seen that JSON would change, or an object that occurs twice. */
  #needsTable = false;

  /** @param {number} level @param {(value: any, refer: Refer) => Node} nodeOf @param {Refer} elsewhere Finds a value in a lower table. */
  constructor(level, nodeOf, elsewhere = () => undefined) {
    this.#level = level;
    this.#describe = nodeOf;
    this.#elsewhere = elsewhere;
  }

  /** Returns a reference, and leaves the node for `add`, so that long chains need no recursion. @type {Refer} */
  refer = (value) => {
    if (value === null || typeof value === "string" || typeof value === "boolean" || (Number.isFinite(value) && !Object.is(value, -0))) return value;
    this.#needsTable ||= typeof value !== "object";
    if (Object.is(value, -0)) return ["-0"];
    if (typeof value === "bigint") return [`${value}n`];
    if (value === undefined || typeof value === "number") return [String(value)];
    const known = this.references.get(value) ?? this.#elsewhere(value);
    this.#needsTable ||= known !== undefined;
    const reference = known ?? referenceTo(this.values.push(value) - 1, this.#level);
    this.references.set(value, reference);
    return reference;
  };

  /** Adds a value with everything that it leads to. @param {unknown} value */
  add(value) {
    const reference = this.refer(value);
    while (this.nodes.length < this.values.length) this.nodes.push(this.#describe(this.values[this.nodes.length], this.refer));
    return reference;
  }

  /** Returns the JSON of `[reference, nodes]`, or the shorter `[value]` if that is exact. @param {unknown} value */
  pack(value) {
    const reference = this.add(value);
    return JSON.stringify(this.#needsTable || this.nodes.some((node) => node.$) ? [reference, this.nodes] : [value]);
  }

  /** @param {number} index */
  at(index) {
    return this.values[index];
  }
}

/** @param {number} index @param {number} level */
const referenceTo = (index, level) => (level === TASK ? [index] : [index, level]);

/** Recreates the values of a table. */
class Reader {
  /** @type {Map<unknown, Reference>} */
  references = new Map();
  /** @type {Map<number, any>} */
  #values = new Map();
  /** @type {number[]} */
  #unfilled = [];
  #tables;

  /** @param {Node[]} nodes @param {{at: (index: number) => any}[]} lower The tables of the lower levels. */
  constructor(nodes, lower) {
    this.nodes = nodes;
    this.level = lower.length;
    this.#tables = lower;
  }

  /** Returns a complete value. @param {Reference} reference */
  read(reference) {
    const value = this.shell(reference);
    for (let index; (index = this.#unfilled.pop()) !== undefined; ) this.fill(this.#values.get(index), this.nodes[index]);
    return value;
  }

  /** @param {number} index */
  at(index) {
    return this.read([index, this.level]);
  }

  /** Returns a value that may still be empty. @param {Reference} reference @returns {any} */
  shell(reference) {
    if (!Array.isArray(reference)) return reference;
    const [index, level = TASK] = reference;
    if (typeof index === "string") return index === "undefined" ? undefined : index.endsWith("n") ? BigInt(index.slice(0, -1)) : Number(index);
    if (level < this.level) return this.#tables[level].at(index);
    const value = this.#values.get(index) ?? this.create(this.nodes[index]);
    // Creating a class runs its computed keys, which can lead back to it.
    if (this.#values.has(index)) return this.#values.get(index);
    this.#values.set(index, value);
    this.references.set(value, referenceTo(index, level));
    this.#unfilled.push(index);
    return value;
  }

  /** @param {Node} node @returns {any} */
  create(node) {
    const { $: type, name, content } = node;
    if (!type) return Array.isArray(node) ? [] : {};
    if (type === "symbol") return node.standard ? typeNamed("Symbol")[node.standard] : node.isShared ? Symbol.for(name) : Symbol(name);
    if (type === "ArrayBuffer") return typeNamed("Uint8Array").fromBase64(content[0]).buffer;
    const values = type === "Map" || type === "Set" ? [] : content.map(this.shell, this);
    return type === "Buffer" ? typeNamed(type).from(...values) : new (typeNamed(type))(...values);
  }

  /** @param {any} target @param {Node} node */
  fill(target, node) {
    if (Array.isArray(node)) return node.forEach((part) => target.push(this.shell(part)));
    const content = node.$ === "Map" || node.$ === "Set" ? node.content.map(this.shell, this) : [];
    for (let at = 0; at < content.length; ) {
      if (node.$ === "Map") target.set(content[at++], content[at++]);
      else target.add(content[at++]);
    }
    this.define(target, node.$ ? (node.properties ?? []) : Object.entries(node).map(([key, part]) => [key, 0b111, part]));
    if (node.$ && "prototype" in node) Object.setPrototypeOf(target, this.shell(node.prototype));
    if (node.$ && node.isClosed) Object.preventExtensions(target);
  }

  /** @param {object} target @param {any[][]} properties The result of `propertiesOf`. */
  define(target, properties) {
    for (const [key, flags, ...parts] of properties) {
      const [first, set] = parts.map(this.shell, this);
      const content = parts.length === 1 ? { value: first, writable: Boolean(flags & 1) } : { get: first, set };
      Object.defineProperty(target, this.shell(key), { ...content, enumerable: Boolean(flags & 2), configurable: Boolean(flags & 4) });
    }
  }
}

module.exports = { TASK, ITEM, RESULT, TYPES, Reader, Writer, describe, isOwnFunction, propertiesOf, propertyOf };
