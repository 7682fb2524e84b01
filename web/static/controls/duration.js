// Converts between the durations in settings, such as `1m30s`, and an amount with a unit.

/** @typedef {{ amount: number, unit: string }} Duration The unit is `s`, `m` or `h`. */

/** @type {[RegExp, number][]} */
const SECONDS = [[/^n/, 1e-9], [/^(u|µ|μ|micro)/, 1e-6], [/^(ms|milli)/, 1e-3], [/^m/, 60], [/^h/, 3600]];

/**
 * Reads a duration in the largest unit that gives a whole number. Returns null if the text is not a duration.
 * @param {string} text
 * @returns {Duration | null}
 */
export function parseDuration(text) {
  const parts = [...text.toLowerCase().matchAll(/([\d.]+)\s*(\p{L}*)/gu)];
  const seconds = parts.reduce((sum, [, number, unit]) => sum + Number(number) * (SECONDS.find(([name]) => name.test(unit))?.[1] ?? 1), 0);
  if (!parts.length || Number.isNaN(seconds)) return null;
  if (seconds && seconds % 3600 === 0) return { amount: seconds / 3600, unit: "h" };
  if (seconds && seconds % 60 === 0) return { amount: seconds / 60, unit: "m" };
  return { amount: seconds, unit: "s" };
}
