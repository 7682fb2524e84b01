// Converts items and results to JSON and back, and rejects the values that JSON would change.
const { Mistake } = require("../calls/mistake.js");

/** The keys that mark special values. A user's object must not be mistaken for one. */
const RESERVED = ["$bytes", "$function", "$literal", "$builtIn"];

const buffer = () => require("../node/buffer.js").Buffer;

/** @param {any} value */
const isRecord = (value) => typeof value === "object" && value !== null && [Object.prototype, null].includes(Object.getPrototypeOf(value));

/** @param {any} value @returns {never} */
function reject(value) {
  throw new Mistake("map-value", { kind: typeof value === "number" || value === undefined ? value : (value.constructor?.name ?? typeof value) });
}

/** @param {any} value @param {(value: any) => unknown} other Converts anything else. @returns {unknown} */
function plain(value, other = reject) {
  if (value === null || typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) return value;
  if (Array.isArray(value)) return Array.from(value, (part) => plain(part, other));
  if (value instanceof Uint8Array) return { $bytes: buffer().from(value).toString("base64") };
  if (!isRecord(value) || RESERVED.some((key) => key in value)) return other(value);
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, plain(part, other)]));
}

/** @param {string} _ @param {any} value */
const revive = (_, value) => (value?.$bytes === undefined ? value : buffer().from(value.$bytes, "base64"));

/** @param {string} text */
const parse = (text) => JSON.parse(text, text.includes("$bytes") ? revive : undefined);

module.exports = { plain, reject, revive, parse };
