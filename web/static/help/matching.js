// Finds and ranks the sections of the guides that match a query.

import { SYNONYMS } from "./synonyms.js";

/** @typedef {{ address: string, title: string, heading: string, text: string, lang: string }} Section */

/** Words that occur in questions, but do not help to find the answer. */
const FILLER = new Set("a an and are can do does for has his her their how i in is it my of on or the to what when where why with das der die ein eine hat ich ist mein meine was wie".split(" "));

/** The length of a snippet, and of its part before the first match, in characters. */
const [SNIPPET, LEAD_IN] = [220, 60];

/**
 * Returns a pattern for each word of `query`. It matches the start of a word, so "schedules" also finds "scheduled". Hyphens
 * are optional, and names such as `bramble.map` count as one word. Synonyms share a pattern.
 * @param {string} query
 */
export function patterns(query) {
  let rest = query.toLowerCase().replaceAll("-", "");
  const groups = SYNONYMS.flatMap(([typed, written]) => {
    const pattern = new RegExp(`(?:^|\\s)(?:${typed})(?![._]?[\\p{L}\\p{N}])`, "gu");
    const before = rest;
    rest = rest.replace(pattern, " ");
    return rest === before ? [] : [`(?:${written}|${typed})`];
  });
  const words = [...new Set(rest.match(/[\p{L}\p{N}]+([._][\p{L}\p{N}]+)*/gu))];
  const meaningful = words.filter((word) => !FILLER.has(word));
  const stems = (meaningful.length || groups.length ? meaningful : words).map((word) => word.replace(/^(.{4,}?)(ing|ed|es|s)$/, "$1"));
  const sources = [...groups, ...stems.map((stem) => [...stem].join("-?").replaceAll(".", "\\."))];
  // Safari 15 has no lookbehind, and `\b` knows only ASCII letters.
  return sources.map((source) => new RegExp(`${/^[\w(]/.test(source) ? "(?:\\b|_)" : ""}${source}\\p{L}*`, "giu"));
}

/**
 * Returns the sections that contain all `words`, best first. Headings count most, especially short ones, then page titles.
 * @param {Section[]} sections
 * @param {RegExp[]} words
 */
export function rank(sections, words) {
  const scored = sections.flatMap((section) => {
    const heading = section.heading || section.title;
    const headingWeight = 4 + 6 / heading.split(" ").length;
    const scores = words.map((word) => {
      /** @param {string} text */
      const count = (text) => text.match(word)?.length ?? 0;
      return (count(heading) && headingWeight) + (count(section.title) && 2) + Math.log2(1 + count(section.text));
    });
    // Reference pages have short headings, but guides answer most questions better.
    const weight = /\/(reference|watchdog|api)\b/.test(section.address) ? 0.6 : 1;
    return scores.includes(0) ? [] : [{ section, score: weight * scores.reduce((sum, score) => sum + score, 0) }];
  });
  // The changelog mentions everything, but explains little.
  const isHistory = (/** @type {Section} */ { address }) => Number(address.includes("/changelog#"));
  return scored.sort((one, other) => isHistory(one.section) - isHistory(other.section) || other.score - one.score).map(({ section }) => section);
}

/**
 * Returns the part of `text` around the first match, split so that every second piece is a match.
 * @param {string} text
 * @param {RegExp[]} words
 */
export function snippet(text, words) {
  const any = new RegExp(`(${words.map((word) => word.source).join("|")})`, "iu");
  const start = text.lastIndexOf(" ", text.search(any) - LEAD_IN) + 1;
  const end = text.indexOf(" ", start + SNIPPET);
  const part = end < 0 ? text.slice(start) : `${text.slice(start, end)} …`;
  return `${start ? "… " : ""}${part}`.split(any);
}
