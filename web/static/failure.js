// Describes a failed call as an error in the program instead of as an HTTP status, in the page's language.

import { h, withCode } from "./dom.js";
import { pageOf } from "./format.js";
import { translate } from "./messages.js";
import { parts, t } from "./texts.js";

/** @typedef {{ file: string, line: number }} Place */
/** @typedef {{ status: number, headers: Headers }} Head */
/**
 * @typedef {object} Failure
 * @property {string} title
 * @property {string} text
 * @property {string} [kind] The exception's type, or the limit that was reached.
 * @property {Place} [place]
 * @property {boolean} [needsSetting] Whether one of the function's settings may fix it.
 */

/** The most of an error's text that is read. */
const MAX_BYTES = 100_000;

/**
 * The errors that are named after their cause, by message id.
 * @type {[RegExp, string][]}
 */
const CAUSES = [
  [/\.(timeout|timed-out|still-)/, t("answer.timeout")],
  [/\.memory$/, t("answer.memory")],
  [/\.(exited|killed|connection-closed)/, t("answer.crash")],
];
const NEEDS_SETTING = /\.(missing-secret|missing-variable|pins-not-granted|memory|exited|killed|timed-out)$/;

/**
 * Returns the id in a header that holds a message, or an empty string. A function can send anything in it.
 * @param {string | null} header
 */
function idOf(header) {
  try {
    return String(JSON.parse(header ?? "").id);
  } catch {
    return "";
  }
}

/**
 * Parses a location such as `handler.py:3`.
 * @param {string | null} text
 * @returns {Place | undefined}
 */
export function parsePlace(text) {
  const [, file, line] = /^(.+):(\d+)$/.exec(text ?? "") ?? [];
  return file ? { file, line: Number(line) } : undefined;
}

/**
 * Returns whether a call failed. A status such as 404 that the function has chosen is an ordinary response.
 * @param {Head} response
 */
export function hasFailed({ status, headers }) {
  const isReported = ["x-function-error", "x-function-error-i18n", "x-function-failed", "x-bramble-i18n"].some((name) => headers.has(name));
  return status >= 500 || (status >= 400 && isReported);
}

/**
 * Returns whether a program failed only because the bramble had no leader or was overloaded.
 * @param {Headers} headers
 */
export const isOutage = (headers) => headers.get("x-function-error-type") === "BrambleUnavailable";

/**
 * Returns the description of a failed call, or null if it did not fail.
 * @param {Head} response
 * @param {Blob | null} body
 * @returns {Promise<Failure | null>}
 */
export async function failureOf({ status, headers }, body) {
  if (!hasFailed({ status, headers })) return null;
  const place = parsePlace(headers.get("x-function-error"));
  const type = headers.get("x-function-error-type") ?? undefined;
  const message = headers.get("x-function-error-i18n") ?? headers.get("x-bramble-i18n");
  const id = idOf(message);
  const kind = CAUSES.find(([pattern]) => pattern.test(id))?.[1] ?? type;

  /** @type {string} */
  let text = (await body?.slice(0, MAX_BYTES).text() ?? t("answer.not_kept")).trim();
  for (const prefix of [place && `${place.file}, line ${place.line}: `, type && `${type}: `]) {
    if (prefix && text.startsWith(prefix)) text = text.slice(prefix.length);
  }
  text = await translate(text, message);
  // An explanation becomes a sentence, unless it starts with a name such as handler.sh. An original error stays as it is.
  if (headers.has("x-function-error-i18n")) text = text.replace(/^\p{Ll}(?=\p{L}*[ ,:])/u, (first) => first.toUpperCase()) + (/[.!?]$/.test(text) ? "" : ".");

  if (isOutage(headers)) return { title: t("answer.not_run"), text };
  // A status below 500 means that the request was at fault.
  const isInProgram = place || kind || (status >= 500 && headers.has("x-function-error-i18n"));
  const title = isInProgram ? t("answer.error") : message && id !== "gateway.hidden-error" ? t("answer.not_run") : t("answer.failed");
  return { title, text, kind, place, needsSetting: NEEDS_SETTING.test(id) };
}

/**
 * Returns the children for an element that shows `text`, with the parts between backticks as code.
 * @param {string} text
 */
/**
 * Returns the children of a failure's heading. Its location links to that line in the editor, unless the function runs an image.
 * @param {Failure} failure
 * @param {{ name: string, namespace: string, hasSource?: boolean }} fn
 */
export function failureHeading({ title, place }, fn) {
  if (!place) return [title];
  const words = t("answer.place", { file: place.file, line: String(place.line) });
  const href = `${pageOf(fn)}/code#${new URLSearchParams({ line: `${place.file}:${place.line}` })}`;
  return parts("answer.error_at", { place: fn.hasSource === false ? words : h("a", { id: "error-place", href }, words) });
}

/**
 * Returns the element that explains a failure.
 * @param {Failure} failure
 * @param {{ name: string, namespace: string }} fn
 */
export function failureView({ kind, text, needsSetting }, fn) {
  return h("div", { class: "failure" },
    kind && h("b", { class: "kind" }, kind),
    h("pre", { tabindex: 0, role: "group", "aria-label": t("answer.text_label") }, withCode(text || t("answer.empty"))),
    needsSetting && h("a", { href: `${pageOf(fn)}#settings` }, t("answer.settings")));
}
