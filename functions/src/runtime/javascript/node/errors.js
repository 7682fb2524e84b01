// Errors with the codes that Node.js gives them, which programs check.

/** @param {new (message: string) => Error} Type @param {string} code @param {string} message @param {object} [fields] */
const coded = (Type, code, message, fields) => Object.assign(new Type(message), { code }, fields);

/** @param {any} value */
function described(value) {
  if (value === null || value === undefined) return String(value);
  return typeof value === "object" ? `an instance of ${value.constructor?.name ?? "Object"}` : `a ${typeof value}`;
}

/** @param {string} name @param {string} expected @param {unknown} value */
const invalidType = (name, expected, value) => coded(TypeError, "ERR_INVALID_ARG_TYPE", `\`${name}\` must be ${expected}, but is ${described(value)}`);

/** Returns a value after checking that it is an integer in a range. @param {string} name @param {unknown} value @param {number} min @param {number} max */
function integer(name, value, min, max) {
  if (typeof value !== "number") throw invalidType(name, "a number", value);
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw coded(RangeError, "ERR_OUT_OF_RANGE", `\`${name}\` must be an integer from ${min} to ${max}, but is ${value}`);
}

/** @param {string} name @param {unknown} value */
function checkFunction(name, value) {
  if (typeof value !== "function") throw invalidType(name, "a function", value);
}

/** @param {unknown} cause */
const aborted = (cause) => coded(Error, "ABORT_ERR", "The operation was aborted", { name: "AbortError", cause });

/**
 * Adds functions that report that Bramble lacks them, which is clearer than "not a function".
 * @param {object} target @param {string} prefix @param {string} names separated by spaces @param {string} advice
 */
function unsupported(target, prefix, names, advice) {
  for (const name of names.split(" ")) {
    const value = function () {
      throw coded(Error, "ERR_NOT_SUPPORTED", `\`${prefix}.${name}\` is not available in Bramble. ${advice}`);
    };
    Object.defineProperty(target, name, { value, writable: true, configurable: true });
  }
}

module.exports = { coded, invalidType, integer, checkFunction, aborted, unsupported };
