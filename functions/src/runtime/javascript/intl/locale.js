// Selects a locale from locales.jsonl, which scripts/javascript-locales.mjs generates and describes.
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");

/** @type {Map<string, any>} */
const loaded = new Map();
const warnings = new Set();

/** Logs a warning once. @param {string} text */
function warn(text) {
  if (!warnings.has(text) && warnings.size < 20) hooks.write(`Warning: ${text}\n`, true);
  if (warnings.size < 20) warnings.add(text);
}

/** Returns the data of a locale, or of its language's main locale. @param {string} tag */
function find(tag) {
  const [, language, region = ""] = tag.match(/^([a-z]{2,3}|default)(?:-[a-z]{4})?(-[a-z]{2})?(?:-[a-z\d]{1,8})*$/i) ?? [];
  if (!language) throw new RangeError(`"${tag}" is not a valid locale: use a name such as en-GB or de-DE`);
  const name = language.toLowerCase().replace("default", "en") + region.toUpperCase();
  if (loaded.has(name)) return loaded.get(name);
  const line = host.locale(region ? name : `${name}-`) ?? host.locale(`${name.split("-")[0]}-`);
  if (line) loaded.set(name, JSON.parse(line));
  return loaded.get(name);
}

/** @param {unknown} locales */
const listOf = (locales) => [locales ?? []].flat().map(String);

/** @param {unknown} locales one name or a list of names */
function select(locales) {
  const found = listOf(locales).map(find).find(Boolean);
  if (!found && listOf(locales).length > 0) warn(`the locale ${locales} is not available, using en-US instead`);
  return found ?? find("en-US");
}

/** @param {unknown} locales */
const supportedLocalesOf = (locales) => listOf(locales).filter(find);

/** Returns an option after checking its value. @param {Record<string, any>} options @param {string} name @param {string} allowed separated by spaces */
function option(options, name, allowed) {
  const value = options[name];
  if (value === undefined || allowed.split(" ").includes(value)) return value;
  throw new RangeError(`"${value}" is not a valid value for ${name}: use ${allowed.replaceAll(" ", ", ")}`);
}

/** Splits a pattern into parts. @param {string} pattern @param {(field: string) => {type: string, value: string}[]} fill */
const expand = (pattern, fill) => pattern.split(/\{(.*?)\}/).flatMap((text, index) => (index % 2 ? fill(text) : text ? [{ type: "literal", value: text }] : []));

module.exports = { select, supportedLocalesOf, option, expand, warn };
