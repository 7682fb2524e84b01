// Turns an error into a response that names the line and explains the cause.
const { isBytes } = require("../node/bytes.js");
const { sources } = /** @type {any} */ (require("../node/loader.js"));
const { Mistake, translationOf } = require("./mistake.js");
const { TEXT } = require("./response.js");

/** @typedef {[file: string, line: number]} Place */
/** @typedef {import("./response.js").Reply} Reply */

/**
 * The header that makes gateways hide a response from callers other than the function's owners.
 * @type {[string, string]}
 */
const FAILED = ["x-function-failed", "true"];

/**
 * Returns the innermost line of the function's own code in a stack.
 * @param {unknown} stack
 * @returns {Place | undefined}
 */
function placeIn(stack) {
  for (const [, named, bare, line] of String(stack).matchAll(/^\s*at (?:.*? \((.+)|(.+)):(\d+):\d+\)?$/gm)) {
    const text = sources.get(named ?? bare);
    // The engine can report the end of the wrapper that follows the last line.
    if (text !== undefined) return [named ?? bare, Math.min(Number(line), text.trimEnd().split("\n").length)];
  }
}

/** Describes a value that is not an error. @param {unknown} value */
function shown(value) {
  if (typeof value !== "object" || value === null) return String(value);
  try {
    return isBytes(value) ? `${value.byteLength} bytes` : JSON.stringify(value);
  } catch {
    return String(value);
  }
}

/**
 * @param {number} status
 * @param {Error} error An explanation, or the original error.
 * @param {Place} [place]
 * @returns {Reply}
 */
function failure(status, error, place) {
  const isPlain = "i18n" in error || error.constructor === Error || Reflect.get(error, "code") === "ERR_FETCH_FAILED";
  const sentence = isPlain ? String(error.message) : `${error.name}: ${error.message}`;
  const translation = translationOf(error);
  /** @type {[string, string][]} */
  const headers = [["content-type", TEXT], FAILED];
  if (place) headers.push(["x-function-error", place.join(":")]);
  if (translation) headers.push(["x-function-error-i18n", translation]);
  const start = place ? `${place[0]}, line ${place[1]}: ` : "";
  return { status, headers, content: `${start}${sentence}${/[.!?]$/.test(sentence) ? "" : "."}\n` };
}

/**
 * Adds the header that names the error's type, if a header can hold the name.
 * @param {Reply} reply
 * @param {Error} error
 * @returns {Reply}
 */
function withErrorType(reply, error) {
  const { name } = error;
  if (error instanceof Mistake || typeof name !== "string" || !/^\w{1,200}$/.test(name)) return reply;
  return { ...reply, headers: [...reply.headers, ["x-function-error-type", name]] };
}

/**
 * Returns the response for anything that the code has thrown.
 * @param {number} status
 * @param {unknown} reason
 */
function explained(status, reason) {
  if (!(reason instanceof Error)) return failure(status, new Mistake("thrown", { value: shown(reason).replace(/\.$/, "") }));
  if (reason.name === "BrambleUnavailable") return withErrorType(failure(status, reason), reason);
  const place = placeIn(reason.stack);
  if ("i18n" in reason) return withErrorType(failure(status, reason, place ?? ["handler.js", 1]), reason);
  const [id, values, line] = require("../explain.js")(reason, place && sources.get(place[0]), place?.[1]) || [];
  return withErrorType(failure(status, id ? new Mistake(id, values) : reason, place && [place[0], line ?? place[1]]), reason);
}

/**
 * Returns the response for a call that has taken too long.
 * @param {string} limit
 * @param {string} running The stack at which the code was interrupted, if it was running.
 * @param {string} waiting The stack that started what it was waiting for.
 */
function timedOut(limit, running, waiting) {
  const place = placeIn(running);
  if (running) return failure(504, new Mistake(place ? "still-running" : "still-busy", { limit }), place);
  return failure(504, new Mistake("still-waiting", { limit }), placeIn(waiting));
}

/** Describes why an item of `bramble.map` failed. @param {unknown} error @param {unknown} item */
function itemFailure(error, item) {
  const reason = error instanceof Error ? error.message : shown(error);
  return { reason: reason.slice(0, 1000), item: shown(item).slice(0, 60), place: placeIn(Object(error).stack) };
}

module.exports = { FAILED, placeIn, shown, itemFailure, failure, explained, timedOut };
