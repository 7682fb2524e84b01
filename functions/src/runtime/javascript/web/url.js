// `URL` and `URLSearchParams`.
const { asText } = require("../node/bytes.js");
const host = require("../node/host.js");

const INSPECT = Symbol.for("nodejs.util.inspect.custom");
const PARTS = "href origin protocol username password host hostname port pathname search hash".split(" ");

/** The pairs of each `URLSearchParams`, and how it updates its URL. @type {WeakMap<object, {pairs: string[][], changed?: () => void}>} */
const states = new WeakMap();
const stateOf = (/** @type {object} */ parameters) => /** @type {{pairs: string[][], changed?: () => void}} */ (states.get(parameters));

/** @param {string} query */
function parseQuery(query) {
  const fields = query.replace(/^\?/, "").split("&").filter(Boolean);
  return fields.map((field) => {
    const [name, value = ""] = field.replaceAll("+", " ").split(/=(.*)/s);
    return [host.unescape(name), host.unescape(value)];
  });
}

/** @param {string} text */
const escape = (text) => encodeURIComponent(text).replace(/[!'()~]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`).replaceAll("%20", "+");

/** Converts an iterable of pairs, or an object, to pairs. @param {any} from @returns {unknown[][]} */
function pairsOf(from) {
  const pairs = from[Symbol.iterator] ? Array.from(from, (/** @type {unknown[]} */ pair) => [...pair]) : Object.entries(from);
  if (pairs.some((pair) => pair.length < 2)) throw Object.assign(new TypeError("each entry must be a pair of a name and a value"), { code: "ERR_INVALID_TUPLE" });
  return pairs;
}

/** The methods that `URLSearchParams`, `Headers` and `FormData` derive from their `entries`. */
class Pairs {
  /** @returns {Generator<any[]>} */
  *entries() {}
  *keys() {
    for (const [name] of this) yield name;
  }
  *values() {
    for (const [, value] of this) yield value;
  }
  /** @param {Function} callback @param {unknown} [self] */
  forEach(callback, self) {
    for (const [name, value] of this) callback.call(self, value, name, this);
  }
  [Symbol.iterator]() {
    return this.entries();
  }
}

/** Returns pairs in which the first one of a name is replaced and the others are removed. @template {unknown[]} P @param {P[]} pairs @param {P} pair */
function withPair(pairs, pair) {
  const first = pairs.findIndex(([name]) => name === pair[0]);
  return pairs.filter(([name]) => name !== pair[0]).toSpliced(first < 0 ? pairs.length : first, 0, pair);
}

/** @param {unknown} name @param {unknown} [value] */
const matcher = (name, value) => (/** @type {string[]} */ pair) => pair[0] === asText(name) && (value === undefined || pair[1] === asText(value));

class URLSearchParams extends Pairs {
  /** @param {unknown} [from] */
  constructor(from = "") {
    super();
    const isObject = typeof from === "object" && from !== null;
    states.set(this, { pairs: isObject ? pairsOf(from).map(([name, value]) => [asText(name), asText(value)]) : parseQuery(asText(from ?? "")) });
  }
  get #pairs() {
    return stateOf(this).pairs;
  }
  set #pairs(pairs) {
    stateOf(this).pairs = pairs;
    stateOf(this).changed?.();
  }
  get size() {
    return this.#pairs.length;
  }
  /** @param {unknown} name */
  get(name) {
    return this.#pairs.find(matcher(name))?.[1] ?? null;
  }
  /** @param {unknown} name */
  getAll(name) {
    return this.#pairs.filter(matcher(name)).map(([, value]) => value);
  }
  /** @param {unknown} name @param {unknown} [value] */
  has(name, value) {
    return this.#pairs.some(matcher(name, value));
  }
  /** @param {unknown} name @param {unknown} value */
  append(name, value) {
    this.#pairs.push([asText(name), asText(value)]);
    stateOf(this).changed?.();
  }
  /** @param {unknown} name @param {unknown} value */
  set(name, value) {
    this.#pairs = withPair(this.#pairs, [asText(name), asText(value)]);
  }
  /** @param {unknown} name @param {unknown} [value] */
  delete(name, value) {
    this.#pairs = this.#pairs.filter((pair) => !matcher(name, value)(pair));
  }
  sort() {
    this.#pairs = this.#pairs.toSorted(([one], [other]) => Number(one > other) - Number(one < other));
  }
  *entries() {
    for (let index = 0; index < this.#pairs.length; index++) yield [...this.#pairs[index]];
  }
  toString() {
    return this.#pairs.map((pair) => pair.map(escape).join("=")).join("&");
  }
  get [Symbol.toStringTag]() {
    return "URLSearchParams";
  }
  /** @param {number} _depth @param {object} _options @param {(value: unknown) => string} inspect */
  [INSPECT](_depth, _options, inspect) {
    return `URLSearchParams {${this.#pairs.map(([name, value]) => ` ${inspect(name)} => ${inspect(value)}`).join()}${this.size ? " " : ""}}`;
  }
}

/** @param {unknown} input @param {unknown} [base] */
const parse = (input, base) => host.parseUrl(asText(input), base === undefined ? undefined : asText(base));

/** @param {unknown} input @returns {never} */
function invalid(input) {
  throw Object.assign(new TypeError(`\`${input}\` is not a valid URL`), { code: "ERR_INVALID_URL", input: String(input) });
}

class URL {
  #parts;
  /** @type {URLSearchParams | undefined} */
  #parameters;

  /** @param {unknown} input @param {unknown} [base] */
  constructor(input, base) {
    this.#parts = parse(input, base || undefined) ?? invalid(input);
  }
  /** @param {unknown} input @param {unknown} [base] */
  static canParse(input, base) {
    return parse(input, base) !== undefined;
  }
  /** @param {unknown} input @param {unknown} [base] */
  static parse(input, base) {
    return URL.canParse(input, base) ? new URL(input, base) : null;
  }
  static {
    PARTS.forEach((name, index) => {
      /** @this {URL} */
      function get() {
        return this.#parts[index];
      }
      /** @this {URL} @param {unknown} value */
      function set(value) {
        this.#parts = name === "href" ? (parse(value) ?? invalid(value)) : (host.changeUrl(this.#parts[0], name, asText(value)) ?? this.#parts);
        if (this.#parameters) stateOf(this.#parameters).pairs = parseQuery(this.#parts[PARTS.indexOf("search")]);
      }
      Object.defineProperty(this.prototype, name, { get, set, enumerable: true, configurable: true });
    });
  }
  // The query keeps its spelling until these parameters are changed.
  get searchParams() {
    if (this.#parameters) return this.#parameters;
    const parameters = (this.#parameters = new URLSearchParams(this.#parts[PARTS.indexOf("search")]));
    stateOf(parameters).changed = () => (this.#parts = host.changeUrl(this.#parts[0], "search", String(parameters)) ?? this.#parts);
    return parameters;
  }
  toString() {
    return this.#parts[0];
  }
  toJSON() {
    return this.#parts[0];
  }
  get [Symbol.toStringTag]() {
    return "URL";
  }
  /** @param {number} _depth @param {object} options @param {Function} inspect */
  [INSPECT](_depth, options, inspect) {
    const { hash, ...parts } = Object.fromEntries(PARTS.map((name, index) => [name, this.#parts[index]]));
    return `URL ${inspect({ ...parts, searchParams: this.searchParams, hash }, options)}`;
  }
}

module.exports = { URL, URLSearchParams, Pairs, pairsOf, withPair };
