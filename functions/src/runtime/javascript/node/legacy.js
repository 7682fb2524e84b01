// Keeps bytes working as in version 0.6, which had no `Buffer`, for handlers that do not set `handler_template`.
const { asText } = require("./bytes.js");
const host = require("./host.js");

const isLegacy = !host.isolated && !host.environment.some(([name, value]) => name === "handler_template" && value);

/** @template {Uint8Array} T @param {T} bytes @param {Record<string, Function>} methods */
function withMethods(bytes, methods) {
  for (const [name, value] of isLegacy ? Object.entries(methods) : []) Object.defineProperty(bytes, name, { value, writable: true, configurable: true });
  return bytes;
}

/** Makes `toString` return the text of a `Uint8Array`. @template {Uint8Array} T @param {T} bytes */
const legacyArray = (bytes) => withMethods(bytes, { toString: () => asText(bytes) });

/** Makes a `Buffer` behave as a `Uint8Array` where they differ: `slice` copies, and JSON lists the bytes by index. @param {any} buffer @returns {any} */
function legacyBuffer(buffer) {
  const { Buffer } = require("./buffer.js");
  const part = (/** @type {unknown[]} */ ...range) => Buffer.prototype.subarray.apply(buffer, range);
  return withMethods(buffer, {
    slice: (/** @type {unknown[]} */ ...range) => legacyBuffer(Buffer.from(part(...range))),
    subarray: (/** @type {unknown[]} */ ...range) => legacyBuffer(part(...range)),
    // Only `JSON.stringify` passes a key.
    toJSON: (/** @type {unknown} */ key) => (key === undefined ? Buffer.prototype.toJSON.call(buffer) : buffer),
  });
}

module.exports = { legacyArray, legacyBuffer };
