// `structuredClone`.

const ERRORS = [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];

/** @param {any} value @param {Map<unknown, any>} copies @returns {any} */
function copy(value, copies) {
  if (typeof value === "function" || typeof value === "symbol" || [Promise, WeakMap, WeakSet, WeakRef].some((type) => value instanceof type)) {
    throw new DOMException(`${String(value)} could not be cloned.`, "DataCloneError");
  }
  if (typeof value !== "object" || value === null) return value;
  if (copies.has(value)) return copies.get(value);
  /** @template T @param {T} result */
  const remember = (result) => (copies.set(value, result), result);
  const inner = (/** @type {unknown} */ part) => copy(part, copies);

  if (value instanceof Date) return remember(new Date(value.getTime()));
  if (value instanceof RegExp) return remember(new RegExp(value.source, value.flags));
  if (value instanceof ArrayBuffer) return remember(value.slice(0));
  if ([Number, String, Boolean, BigInt].some((box) => value instanceof box)) return remember(Object(value.valueOf()));
  if (/^(Blob|File)$/.test(value[Symbol.toStringTag])) return value;
  if (ArrayBuffer.isView(value)) {
    const Type = Reflect.get(globalThis, Reflect.get(value, Symbol.toStringTag));
    return remember(new Type(inner(value.buffer), value.byteOffset, Reflect.get(value, "length") ?? value.byteLength));
  }
  if (value instanceof Map) return [...value].reduce((map, [key, item]) => map.set(inner(key), inner(item)), remember(new Map()));
  if (value instanceof Set) return [...value].reduce((set, item) => set.add(inner(item)), remember(new Set()));
  if (value instanceof Error) {
    const error = remember(new (ERRORS.find((type) => type.name === value.name) ?? Error)(value.message));
    if ("cause" in value) Object.defineProperty(error, "cause", { value: inner(value.cause), writable: true, configurable: true });
    return Object.assign(error, { stack: value.stack });
  }
  const result = remember(Array.isArray(value) ? new Array(value.length) : {});
  for (const key of Object.keys(value)) Object.defineProperty(result, key, { value: inner(value[key]), enumerable: true, writable: true, configurable: true });
  return result;
}

/** @param {unknown} value @param {{transfer?: any[]}} [options] */
exports.structuredClone = (value, options) => {
  const result = copy(value, new Map());
  for (const buffer of options?.transfer ?? []) buffer.transfer();
  return result;
};
