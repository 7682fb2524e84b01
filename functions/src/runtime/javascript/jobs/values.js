// Without `map_mode=exact`, items and results are reduced to JSON values and bytes.
const { Mistake } = require("../calls/mistake.js");
const host = require("../node/host.js");

const isExact = host.environment.some(([name, value]) => name === "map_mode" && value === "exact");

const buffer = () => require("../node/buffer.js").Buffer;

/** @param {any} value */
const isRecord = (value) => typeof value === "object" && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));

/** Names a value's type for a message. @param {any} value @returns {string} */
function kindOf(value) {
  if (typeof value === "number" || value === undefined) return String(value);
  return host.isProxy(value) ? "Proxy" : value.constructor?.name || value[Symbol.toStringTag] || "Object";
}

/** @param {any} value @returns {never} */
function reject(value) {
  throw new Mistake(isExact ? "map-exact-value" : "map-value", { kind: kindOf(value) });
}

/**
 * @param {any} value @param {(kind: string) => void} onConversion Receives the type of each value that will not arrive as it is.
 * @param {Map<unknown, unknown>} [shared] The objects that the caller also has, and whose identity is lost.
 * @returns {unknown}
 */
function plain(value, onConversion, shared) {
  if (Object.is(value, -0)) onConversion("-0");
  if (value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) return value;
  const check = (/** @type {Function} */ type, isComplete = true) => {
    if (!isComplete || Object.getPrototypeOf(value) !== type.prototype || host.isProxy(value) || shared?.has(value)) onConversion(kindOf(value));
  };
  if (Array.isArray(value)) {
    check(Array, Object.keys(value).length === value.length);
    return Array.from(value, (part) => plain(part, onConversion, shared));
  }
  if (value instanceof Uint8Array) {
    check(buffer());
    return { $bytes: buffer().from(value).toString("base64") };
  }
  if (!isRecord(value) || "$bytes" in value) return reject(value);
  const isOrdinary = (/** @type {string | symbol} */ key) => {
    const { enumerable, writable } = Object.getOwnPropertyDescriptor(value, key) ?? {};
    return typeof key === "string" && enumerable && writable;
  };
  check(Object, Reflect.ownKeys(value).every(isOrdinary));
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, plain(part, onConversion, shared)]));
}

/** @type {typeof plain} */
function plainResult(value, onConversion, shared) {
  if (value === undefined) onConversion("undefined");
  return plain(value ?? null, onConversion, shared);
}

/** @param {string} _ @param {any} value */
const revive = (_, value) => (value?.$bytes === undefined ? value : buffer().from(value.$bytes, "base64"));

/** @param {string} text */
const parse = (text) => JSON.parse(text, text.includes("$bytes") ? revive : undefined);

module.exports = { isExact, kindOf, plain, plainResult, reject, revive, parse };
