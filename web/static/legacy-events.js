// Translates the events that Bramble 0.6 and earlier stored as English text without an id, by matching their wording.
//
// The patterns are in `web/texts/<language>/legacy/events.toml`. A placeholder such as `{_reason}` holds a clause, which is
// translated too. Unknown text stays in English.

/** @typedef {{ shape: RegExp, translation: string, rank: number }} Pattern */

const PLACEHOLDER = /\{(\w+)\}/g;
/** Longer texts are slow to match. */
const MAX_LENGTH = 1000;

/**
 * Compiles pairs of English and translation, in the order in which to try them: patterns that add a suffix to another clause come
 * first, then the most specific.
 * @param {[string, string][]} pairs
 * @returns {Pattern[]}
 */
function compile(pairs) {
  return pairs.map(([english, translation]) => {
    const source = english.replace(/[^\w\s{}]/g, "\\$&").replace(PLACEHOLDER, (_, name) => `(?<${name}>${name === "count" ? "\\d+" : ".+?"})`);
    const rank = english.replace(PLACEHOLDER, "").length + (english.startsWith("{_") ? MAX_LENGTH : 0);
    return { shape: new RegExp(`^${source}$`, "s"), translation, rank };
  }).sort((one, other) => other.rank - one.rank);
}

const PATTERNS = "./legacy/events.js";
/** @type {Pattern[]} */
let events = [];
/** @type {Pattern[]} */
let clauses = [];

/** Resolves once events can be translated. */
export const loaded = import(PATTERNS).then((tables) => {
  events = compile(tables.events);
  clauses = compile(tables.clauses);
});

/**
 * Translates `english` with the first pattern that matches, if any does.
 * @param {Pattern[]} patterns
 * @param {string} english
 * @returns {string | undefined}
 */
function match(patterns, english) {
  for (const { shape, translation } of patterns) {
    const found = shape.exec(english);
    if (!found) continue;
    return translation.replace(PLACEHOLDER, (_, name) => {
      const value = found.groups?.[name] ?? "";
      return name.startsWith("_") ? translateClause(value) : value;
    });
  }
  return undefined;
}

/**
 * Translates a clause, or a comma-separated list of clauses.
 * @param {string} english
 * @returns {string}
 */
function translateClause(english) {
  return match(clauses, english) ?? english.split(", ").map((item) => match(clauses, item) ?? item).join(", ");
}

/**
 * Translates the text of an event.
 * @param {string} english
 */
export function translateEvent(english) {
  return english.length > MAX_LENGTH ? english : match(events, english) ?? english;
}
