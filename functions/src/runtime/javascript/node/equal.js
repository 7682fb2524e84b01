// Deep comparison, for `assert` and `util.isDeepStrictEqual`.
const { view } = require("./bytes.js");

const tagOf = (/** @type {unknown} */ value) => Object.prototype.toString.call(value);

/** @param {any} one @param {any} other @param {boolean} isStrict @param {object[][]} [parents] the pairs that are being compared @returns {boolean} */
function isDeepEqual(one, other, isStrict, parents = []) {
  if (Object.is(one, other)) return true;
  const [isObject, isOtherObject] = [one, other].map((value) => typeof value === "object" && value !== null);
  if (!isObject || !isOtherObject) return !isStrict && !isObject && !isOtherObject && one == other;
  if (tagOf(one) !== tagOf(other) || (isStrict && Object.getPrototypeOf(one) !== Object.getPrototypeOf(other))) return false;
  if (parents.some((pair) => pair[0] === one && pair[1] === other)) return true;
  const path = [...parents, [one, other]];
  const same = (/** @type {unknown} */ left, /** @type {unknown} */ right) => isDeepEqual(left, right, isStrict, path);

  if (Array.isArray(one) && one.length !== other.length) return false;
  if ([Date, Number, String, Boolean, BigInt].some((type) => one instanceof type) && !Object.is(one.valueOf(), other.valueOf())) return false;
  if ((one instanceof RegExp || one instanceof Error || tagOf(one) === "[object URL]") && String(one) !== String(other)) return false;
  if ((one instanceof ArrayBuffer || one instanceof DataView) && !same(view(one), view(other))) return false;
  if (one instanceof Set || one instanceof Map) {
    const unmatched = [...other];
    const take = (/** @type {unknown} */ entry) => {
      const index = unmatched.findIndex((candidate) => same(entry, candidate));
      return index >= 0 && unmatched.splice(index, 1);
    };
    if (one.size !== other.size || ![...one].every(take)) return false;
  }
  const has = (/** @type {object} */ owner, /** @type {PropertyKey} */ key) => Object.prototype.propertyIsEnumerable.call(owner, key);
  const [keys, otherKeys] = [one, other].map((owner) => (isStrict ? Reflect.ownKeys(owner).filter((key) => has(owner, key)) : Object.keys(owner)));
  return keys.length === otherKeys.length && keys.every((key) => has(other, key) && same(one[key], other[key]));
}

module.exports = { isDeepEqual };
