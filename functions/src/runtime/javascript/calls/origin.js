// Distinguishes the engine's errors from those that code creates, which can have the same type and message.

/** @type {WeakSet<object>} */
const created = new WeakSet();

// The engine creates its errors without calling these constructors.
for (const name of ["InternalError", "RangeError", "ReferenceError", "SyntaxError", "TypeError"]) {
  const Type = Reflect.get(globalThis, name);
  /** @type {(target: Function, values: unknown[], subclass: Function) => object} */
  const construct = (target, values, subclass) => {
    const error = Reflect.construct(target, values, subclass);
    /** @type {any} */ (Error).captureStackTrace(error, construct);
    created.add(error);
    return error;
  };
  Type.prototype.constructor = new Proxy(Type, { construct, apply: (target, _, values) => construct(target, values, target) });
  Reflect.set(globalThis, name, Type.prototype.constructor);
}

/** @param {Error} error */
exports.isFromEngine = (error) => !created.has(error) && /^(Internal|Range|Reference|Syntax|Type)Error$/.test(error.constructor?.name);
