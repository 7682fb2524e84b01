// Rewords the server's messages for pupils, who do not know an operator's terms.

import { t } from "../texts.js";

/** @import { Argument } from "../messages.js" */

/** Each term, in lower case, and its everyday word. */
const WORDS = new Map(t("pupil_editor.words").split("\n").map((/** @type {string} */ line) => line.split(": ")));
const TERM_OR_CODE = new RegExp(`\`[^\`]*\`|\\b(?:${[...WORDS.keys()].join("|")})\\b`, "gi");

/** Replacements for the messages whose advice a pupil cannot follow, by message id. @type {[RegExp, string][]} */
const MESSAGES = [
  [/^(gateway\.(no-replica|all-busy)|python\.timeout-queued|status\.(unplaceable|not-enough-memory))$/, t("pupil_editor.busy")],
  [/^quota\.exceeded/, t("pupil_editor.full")],
  [/^runs\.replica-lost$/, t("pupil_editor.lost")],
];

/** Lists a message and all that is nested in it. @type {(message: Argument) => Exclude<Argument, Argument[]>[]} */
function partsOf(message) {
  if (Array.isArray(message)) return message.flatMap(partsOf);
  return typeof message === "string" ? [message] : [message, ...Object.values(message.args ?? {}).flatMap(partsOf)];
}

/**
 * Returns a message's text without the terms. Code and the message's values stay, because they may be the pupil's own words.
 * @param {string} text
 * @param {Argument} message
 */
export function plainWords(text, message) {
  const parts = partsOf(message);
  const replacement = MESSAGES.find(([ids]) => parts.some((part) => typeof part !== "string" && ids.test(part.id)));
  return replacement?.[1] ?? text.replace(TERM_OR_CODE, (term) => {
    const word = WORDS.get(term.toLowerCase());
    if (!word || parts.some((part) => typeof part === "string" && part.includes(term))) return term;
    return term === term.toLowerCase() ? word : word[0].toUpperCase() + word.slice(1);
  });
}
