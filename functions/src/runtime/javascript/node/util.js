// The module `util`.
const { checkFunction, coded, unsupported } = require("./errors.js");
const { format, formatWithOptions } = require("./format.js");
const { lazy } = require("./registry.js");

/** @param {any} original */
function promisify(original) {
  checkFunction("original", original);
  if (original[promisify.custom]) return original[promisify.custom];
  /** @this {unknown} @param {unknown[]} values */
  return function (...values) {
    return new Promise((resolve, reject) => {
      original.call(this, ...values, (/** @type {unknown} */ error, /** @type {unknown} */ value) => (error ? reject(error) : resolve(value)));
    });
  };
}
promisify.custom = Symbol.for("nodejs.util.promisify.custom");

/** @param {Function} original */
function callbackify(original) {
  checkFunction("original", original);
  /** @this {unknown} @param {any[]} values */
  return function (...values) {
    const callback = values.pop();
    checkFunction("callback", callback);
    const finish = (/** @type {unknown[]} */ ...results) => require("./pending.js").nextTick(() => callback.apply(this, results));
    const falsy = (/** @type {unknown} */ reason) => coded(Error, "ERR_FALSY_VALUE_REJECTION", "Promise was rejected with falsy value", { reason });
    Promise.resolve(original.apply(this, values)).then((value) => finish(null, value), (error) => finish(error || falsy(error)));
  };
}

/** @param {Function} child @param {Function} parent */
function inherits(child, parent) {
  Object.defineProperty(child, "super_", { value: parent, writable: true, configurable: true });
  Object.setPrototypeOf(child.prototype, parent.prototype);
}

/** @param {Function} original @param {string} message */
function deprecate(original, message) {
  let hasWarned = false;
  /** @this {unknown} @param {unknown[]} values */
  return function (...values) {
    if (!hasWarned) require("./process.js").emitWarning(message);
    hasWarned = true;
    return new.target ? Reflect.construct(original, values) : original.apply(this, values);
  };
}

/** @param {string} section */
function debuglog(section) {
  const process = require("./process.js");
  const enabled = String(process.env.NODE_DEBUG ?? "").toLowerCase().split(/[, ]/).some((name) => name === "*" || name === section.toLowerCase());
  return Object.assign((/** @type {unknown[]} */ ...values) => void (enabled && process.stderr.write(`${section.toUpperCase()}: ${format(...values)}\n`)), { enabled });
}

const hasTag = (/** @type {string} */ pattern) => (/** @type {unknown} */ value) =>
  Object(value) === value && new RegExp(`^\\[object (${pattern})\\]$`).test(Object.prototype.toString.call(value));
const TAGS = "Date RegExp Map Set WeakMap WeakSet Promise ArrayBuffer SharedArrayBuffer DataView Uint8Array Uint8ClampedArray Uint16Array Uint32Array Int8Array Int16Array Int32Array Float32Array Float64Array BigInt64Array BigUint64Array";
const types = {
  ...Object.fromEntries(TAGS.split(" ").map((tag) => [`is${tag}`, hasTag(tag)])),
  ...Object.fromEntries(["Number", "String", "Boolean", "BigInt", "Symbol", "Arguments", "Generator"].map((tag) => [`is${tag}Object`, hasTag(tag)])),
  isNativeError: hasTag("Error"),
  isAsyncFunction: hasTag("Async(Generator)?Function"),
  isGeneratorFunction: hasTag("(Async)?GeneratorFunction"),
  isAnyArrayBuffer: hasTag("(Shared)?ArrayBuffer"),
  isBoxedPrimitive: hasTag("Number|String|Boolean|BigInt|Symbol"),
  isModuleNamespaceObject: hasTag("Module"),
  isTypedArray: hasTag("\\w+\\d\\w*Array"),
  isArrayBufferView: ArrayBuffer.isView,
};

/** @param {string} text @param {string} style */
function styled(text, style) {
  const [, background, name, bright] = /^(bg)?(.*?)(bright)?$/.exec(style.toLowerCase().replace(/gr[ae]y/, "blackbright")) ?? [];
  const colour = "black red green yellow blue magenta cyan white".split(" ").indexOf(name);
  if (colour >= 0) return `\x1b[${colour + (background ? 40 : 30) + (bright ? 60 : 0)}m${text}\x1b[${background ? 49 : 39}m`;
  const effect = { bold: 1, dim: 2, italic: 3, underline: 4, inverse: 7, hidden: 8, strikethrough: 9 }[name];
  return effect ? `\x1b[${effect}m${text}\x1b[${20 + Math.max(effect, 2)}m` : text;
}

const util = {
  ...{ format, formatWithOptions, promisify, callbackify, inherits, deprecate, debuglog, types, isArray: Array.isArray },
  isDeepStrictEqual: (/** @type {unknown} */ one, /** @type {unknown} */ other) => require("./equal.js").isDeepEqual(one, other, true),
  toUSVString: (/** @type {unknown} */ text) => require("./bytes.js").asText(String(text)),
  stripVTControlCharacters: (/** @type {string} */ text) => text.replace(/\p{Cc}\[[\d;?]*[A-Za-z]/gu, ""),
  // As in Node.js, output that does not go to a terminal has no colours.
  styleText: (/** @type {string | string[]} */ style, /** @type {string} */ text) => (require("./host.js").terminal?.isTTY ? [style].flat().reduceRight(styled, text) : text),
};
lazy(util, "inspect", () => require("./inspect.js"));
lazy(util, "TextEncoder TextDecoder", () => require("../web/text.js"));
unsupported(util, "util", "parseArgs", "Read `process.argv` instead");

module.exports = util;
