// Parses a `Server-Timing` header. The browser's own parser is available only over HTTPS.

/** @typedef {{ name: string, parameters: Map<string, string> }} Metric */

const ENTRY = /(?:"(?:\\.|[^"\\])*"|[^,"])+/g;
const PARAMETER = /;\s*([^\s;=]+)\s*=\s*(?:"((?:\\.|[^"\\])*)"|([^\s;]*))/g;

/**
 * Returns the metrics in the header's order.
 * @param {string} header
 * @returns {Metric[]}
 */
export const metricsOf = (header) => (header.match(ENTRY) ?? []).map((entry) => ({
  name: entry.replace(/;.*/, "").trim(),
  parameters: new Map([...entry.matchAll(PARAMETER)].map(([, key = "", quoted, token = ""]) => [key.toLowerCase(), quoted?.replace(/\\(.)/g, "$1") ?? token])),
}));
