// `Headers`.
const { Pairs, pairsOf } = require("./url.js");

const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/;

/** @param {unknown} name */
function nameOf(name) {
  if (!TOKEN.test(String(name))) throw new TypeError(`"${name}" is not a valid header name`);
  return String(name).toLowerCase();
}

/** @param {unknown} name @param {unknown} value */
function valueOf(name, value) {
  const text = String(value).replace(/^[ \t\r\n]+|[ \t\r\n]+$/g, "");
  // The value is left out of the message because it may be a secret.
  if (/[\0\r\n]/.test(text)) throw new TypeError(`the value of the header "${name}" contains a line break or a null character`);
  return text;
}

class Headers extends Pairs {
  /** @type {Map<string, string[]>} */
  #values = new Map();

  /** @param {unknown} [from] */
  constructor(from) {
    super();
    for (const [name, value] of pairsOf(from ?? [])) this.append(name, value);
  }
  /** @param {unknown} name @param {unknown} value */
  append(name, value) {
    const key = nameOf(name);
    this.#values.set(key, [...(this.#values.get(key) ?? []), valueOf(name, value)]);
  }
  /** @param {unknown} name @param {unknown} value */
  set(name, value) {
    this.#values.set(nameOf(name), [valueOf(name, value)]);
  }
  /** @param {unknown} name */
  get(name) {
    const key = nameOf(name);
    return this.#values.get(key)?.join(key === "cookie" ? "; " : ", ") ?? null;
  }
  /** @param {unknown} name */
  has(name) {
    return this.#values.has(nameOf(name));
  }
  /** @param {unknown} name */
  delete(name) {
    this.#values.delete(nameOf(name));
  }
  getSetCookie() {
    return [...(this.#values.get("set-cookie") ?? [])];
  }
  *entries() {
    for (const name of [...this.#values.keys()].sort()) {
      for (const value of name === "set-cookie" ? this.getSetCookie() : [this.get(name)]) yield [name, value];
    }
  }
  get [Symbol.toStringTag]() {
    return "Headers";
  }
  /** @param {number} _depth @param {object} options @param {Function} inspect */
  [Symbol.for("nodejs.util.inspect.custom")](_depth, options, inspect) {
    return `Headers ${inspect(Object.fromEntries([...this.#values.keys()].map((name) => [name, this.get(name)])), options)}`;
  }
}

module.exports = { Headers, TOKEN };
