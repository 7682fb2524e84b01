// Explains a call that failed in the function's own code, in the page's language.

import { h } from "./dom.js";
import { translate } from "./messages.js";
import { t } from "./texts.js";

/** @typedef {{ file?: string, line?: number, title?: string, text: string }} Failure */

/**
 * Returns the location and explanation of the error, or null if the response does not report one.
 * @param {{ status: number, headers: Headers }} response
 * @param {Blob | null} body
 * @returns {Promise<Failure | null>}
 */
export async function failureOf({ status, headers }, body) {
  const [, file, line] = /^(.+):(\d+)$/.exec(headers.get("x-function-error") ?? "") ?? [];
  const id = headers.get("x-function-error-i18n");
  if (status < 400 || !body || !(file || id)) return null;
  const prefix = `${file}, line ${line}: `;
  const whole = (await body.slice(0, 100_000).text()).trim();
  let text = await translate(whole.startsWith(prefix) ? whole.slice(prefix.length) : whole, id);
  // An explanation becomes a sentence, unless it starts with a name such as handler.sh. An original error stays as it is.
  if (id) text = text.replace(/^\p{Ll}(?=\p{L}*[ ,:])/u, (first) => first.toUpperCase()) + (/[.!?]$/.test(text) ? "" : ".");
  if (file) return { file, line: Number(line), title: t("answer.error_at", { file, line }), text };
  // A status below 500 means that the request was at fault.
  return status < 500 ? { text } : { title: t("answer.error"), text };
}

/**
 * Returns the children for an element that shows `text`, with the parts between backticks as code.
 * @param {string} text
 */
export const withCode = (text) => text.split(/`([^`\n]+)`/).map((part, index) => (index % 2 ? h("code", null, part) : part));
