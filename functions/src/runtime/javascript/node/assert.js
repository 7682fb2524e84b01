// The modules `assert` and `assert/strict`.
const { isDeepEqual } = require("./equal.js");
const { checkFunction } = require("./errors.js");

class AssertionError extends Error {
  /** @param {{message?: string, actual?: unknown, expected?: unknown, operator?: string, generatedMessage?: boolean}} details */
  constructor({ message, actual, expected, operator, generatedMessage = false }) {
    super(message);
    Object.defineProperty(this, "name", { value: "AssertionError", writable: true, configurable: true });
    Object.assign(this, { generatedMessage, code: "ERR_ASSERTION", actual, expected, operator });
  }
}

const shown = (/** @type {unknown} */ value) => require("./inspect.js").inspect(value, { depth: 8, breakLength: Infinity, compact: true });

/** @param {string | Error | undefined} message @param {string} standard @param {object} details @returns {never} */
function failed(message, standard, details) {
  throw message instanceof Error ? message : new AssertionError({ message: message ?? standard, generatedMessage: message === undefined, ...details });
}

/** @param {unknown} actual @param {string} [message] */
function ok(actual, message) {
  if (!actual) failed(message, `expected a truthy value, but got ${shown(actual)}`, { actual, expected: true, operator: "==" });
}

/** Returns an assertion and its opposite. @param {string[]} operators @param {string} verb @param {(actual: any, expected: any) => boolean} test */
const comparisons = (operators, verb, test) =>
  operators.map((operator, isOpposite) => (/** @type {unknown} */ actual, /** @type {unknown} */ expected, /** @type {string=} */ message) => {
    if (test(actual, expected) !== !isOpposite) failed(message, `expected ${shown(actual)} ${isOpposite ? "not " : ""}to ${verb} ${shown(expected)}`, { actual, expected, operator });
  });
const [equal, notEqual] = comparisons(["==", "!="], "equal", (one, other) => one == other || Object.is(one, other));
const [strictEqual, notStrictEqual] = comparisons(["strictEqual", "notStrictEqual"], "be", Object.is);
const [deepEqual, notDeepEqual] = comparisons(["deepEqual", "notDeepEqual"], "equal", (one, other) => isDeepEqual(one, other, false));
const [deepStrictEqual, notDeepStrictEqual] = comparisons(["deepStrictEqual", "notDeepStrictEqual"], "equal", (one, other) => isDeepEqual(one, other, true));
const [match, doesNotMatch] = comparisons(["match", "doesNotMatch"], "match", (text, pattern) => typeof text === "string" && pattern.test(text));

/** @param {any} error @param {any} expected a class, a pattern, a function that checks the error, or an object with its fields */
function matches(error, expected) {
  if (expected === undefined) return true;
  if (expected instanceof RegExp) return expected.test(String(error));
  if (typeof expected === "function") {
    if (expected.prototype && error instanceof expected) return true;
    return expected !== Error && !(expected.prototype instanceof Error) && expected(error) === true;
  }
  const keys = [...Object.keys(expected), ...(expected instanceof Error ? ["name", "message"] : [])];
  return keys.every((key) => (expected[key] instanceof RegExp && typeof error?.[key] === "string" ? expected[key].test(error[key]) : isDeepEqual(error?.[key], expected[key], true)));
}

/** @param {string} operator @param {unknown[]} thrown empty, or the error @param {any[]} rest */
function checkThrown(operator, thrown, rest) {
  const [expected, message] = typeof rest[0] === "string" ? [undefined, rest[0]] : rest;
  const details = { actual: thrown[0], expected, operator };
  if (operator.startsWith("doesNot")) {
    if (thrown.length > 0 && !matches(thrown[0], expected)) throw thrown[0];
    if (thrown.length > 0) failed(message, `expected no error, but got ${thrown[0]}`, details);
  } else if (thrown.length === 0) failed(message, "expected an error, but there was none", details);
  else if (!matches(thrown[0], expected)) failed(message, `expected an error that matches ${shown(expected)}, but got ${thrown[0]}`, details);
}

const [throws, doesNotThrow] = ["throws", "doesNotThrow"].map((operator) => (/** @type {Function} */ work, /** @type {unknown[]} */ ...rest) => {
  checkFunction("fn", work);
  const thrown = [];
  try {
    work();
  } catch (error) {
    thrown.push(error);
  }
  checkThrown(operator, thrown, rest);
});

const [rejects, doesNotReject] = ["rejects", "doesNotReject"].map((operator) => async (/** @type {unknown} */ work, /** @type {unknown[]} */ ...rest) => {
  checkThrown(operator, await Promise.resolve(typeof work === "function" ? work() : work).then(() => [], (error) => [error]), rest);
});

const shared = {
  ...{ AssertionError, ok, strictEqual, notStrictEqual, deepStrictEqual, notDeepStrictEqual, match, doesNotMatch, throws, doesNotThrow, rejects, doesNotReject },
  fail: (/** @type {string=} */ message) => failed(message, "Failed", { operator: "fail" }),
  /** @param {unknown} actual */
  ifError(actual) {
    if (actual !== null && actual !== undefined) failed(undefined, `expected no error, but got ${actual}`, { actual, expected: null, operator: "ifError" });
  },
};
const strict = Object.assign(ok.bind(null), shared, { equal: strictEqual, notEqual: notStrictEqual, deepEqual: deepStrictEqual, notDeepEqual: notDeepStrictEqual });
module.exports = Object.assign(ok, shared, { equal, notEqual, deepEqual, notDeepEqual, strict: Object.assign(strict, { strict }) });
