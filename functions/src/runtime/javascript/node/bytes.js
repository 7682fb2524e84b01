// Conversions between strings and bytes that do not need `Buffer` to be loaded.
const host = require("./host.js");

/** @param {unknown} value @returns {value is ArrayBuffer | ArrayBufferView} */
const isBytes = (value) => typeof value === "object" && (ArrayBuffer.isView(value) || value instanceof ArrayBuffer || value instanceof SharedArrayBuffer);

/** Returns a plain `Uint8Array` that shares the memory. @param {ArrayBuffer | ArrayBufferView} bytes */
const view = (bytes) => (ArrayBuffer.isView(bytes) ? new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength) : new Uint8Array(bytes));

/** Decodes bytes as UTF-8, and converts anything else to a string. @param {unknown} value @returns {string} */
const asText = (value) => (isBytes(value) ? host.decode(view(value), false) : /** @type {any} */ (String(value)).toWellFormed());

/** Returns bytes as they are, and anything else as UTF-8. @param {unknown} value @returns {Uint8Array} */
const asBytes = (value) => (isBytes(value) ? view(value) : host.encode(asText(value)));

/** Returns a value in the form that the host accepts. @param {unknown} value @returns {host.Content} */
const asContent = (value) => (isBytes(value) ? view(value) : asText(value));

/** Returns a string with one UTF-16 code unit for each element. @param {Uint8Array | Uint16Array} units */
function fromCodes(units) {
  let text = "";
  for (let at = 0; at < units.length; at += 4096) text += Reflect.apply(String.fromCharCode, null, units.subarray(at, at + 4096));
  return text;
}

/** @param {Uint8Array[]} parts @returns {Uint8Array<ArrayBuffer>} */
function concat(parts) {
  const all = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

module.exports = { isBytes, view, asText, asBytes, asContent, fromCodes, concat };
