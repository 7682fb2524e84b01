// Looks up features in MDN's compatibility data, for the browsers in supported.json.

import data from "@mdn/browser-compat-data/forLegacyNode";
import supported from "./supported.json" with { type: "json" };

/** @import { BrowserName, Identifier, SimpleSupportStatement } from "@mdn/browser-compat-data" */

/**
 * Returns the entry with a name such as `api.AbortSignal.timeout_static`.
 * @param {string} feature
 * @returns {Identifier | undefined}
 */
export const lookUp = (feature) => feature.split(".").reduce(
  (entry, key) => (entry && Object.hasOwn(entry, key) ? entry[key] : undefined), /** @type {any} */ (data));

/**
 * Returns the full names of the entries directly below `feature`.
 * @param {string} feature
 */
export const below = (feature) => Object.keys(lookUp(feature) ?? {}).filter((key) => key !== "__compat").map((key) => `${feature}.${key}`);

/** @type {(version: string, limit: string) => boolean} */
const isUpTo = (version, limit) => version.replace("≤", "").localeCompare(limit, "en", { numeric: true }) <= 0;

/**
 * Returns the supported browsers that lack a feature. A partial implementation counts as support.
 * @param {string} feature
 * @param {string} [prefix] A vendor prefix with which the code also uses the feature.
 */
export function lacking(feature, prefix) {
  const support = lookUp(feature)?.__compat?.support;
  if (!support) return [];
  /** @type {(statement: SimpleSupportStatement, version: string) => boolean} */
  const covers = ({ version_added: added, version_removed: removed, flags, alternative_name: alias, prefix: needed }, version) =>
    Boolean(added && isUpTo(added, version)) && !(removed && isUpTo(removed, version)) && !flags && !alias && (!needed || needed === prefix);
  return Object.entries(supported.browsers)
    .filter(([name, version]) => ![support[/** @type {BrowserName} */ (name)] ?? []].flat().some((statement) => covers(statement, version)))
    .map(([name, version]) => `${name} ${version}`);
}

/**
 * Returns the complaint about a feature, or null if all supported browsers have it or it is listed as an exception.
 * @param {string} file The path of the file that uses it.
 * @param {string} feature
 * @param {string} [prefix]
 */
export function complaint(file, feature, prefix) {
  const browsers = lacking(feature, prefix);
  const isExcepted = supported.exceptions.some(({ features, files }) =>
    features.some((name) => `${feature}.`.startsWith(`${name}.`)) && (!files || files.some((path) => file.endsWith(path))));
  if (!browsers.length || isExcepted) return null;
  return `${feature} is missing in ${browsers.join(", ")}. Avoid it, or add a fallback and list it in .config/browsers/supported.json.`;
}
