// Converts between a stored value and the text that the user edits.
//
// The Python and JavaScript helpers store JSON, so the string `Ada` has quotes and a counter has none. Numbers and JSON
// stay text throughout, because parsing them would round large integers.

import { t } from "../texts.js";

/** @typedef {"string" | "number" | "json" | "raw"} TextType */

const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;
/** Characters that do not survive in a text area: carriage returns, NUL and unpaired surrogates. */
const FRAGILE = /[\r\0\p{Surrogate}]/u;

/**
 * Returns the parsed JSON, or undefined if `text` is not JSON.
 * @param {string} text
 * @returns {unknown}
 */
function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Returns the type of a stored text, and the form in which it is edited.
 * @param {string} stored
 * @returns {{ type: TextType, text: string }}
 */
export function decode(stored) {
  const value = parse(stored);
  if (typeof value === "string" && !FRAGILE.test(value)) return { type: "string", text: value };
  if (typeof value === "number") return { type: "number", text: stored.trim() };
  return { type: value === undefined ? "raw" : "json", text: stored };
}

/**
 * Returns the text to store. Throws an error for the user if `text` is not of this type.
 * @param {TextType} type
 * @param {string} text
 */
export function encode(type, text) {
  if (type === "string") return JSON.stringify(text);
  if (type === "number" && !NUMBER.test(text.trim())) throw new RangeError(t("data.not_a_number"));
  if (type === "json" && parse(text) === undefined) throw new RangeError(t("data.not_json"));
  return type === "number" ? text.trim() : text;
}

/**
 * Guesses the type of a new value from what the user typed.
 * @param {string} text
 * @returns {TextType}
 */
export function guessType(text) {
  if (NUMBER.test(text.trim())) return "number";
  return /^\s*[[{]/.test(text) || parse(text) !== undefined ? "json" : "string";
}
