// Writes an SD card's bramble.toml. The portal's "Add a Pi" page and the offline setup page (web/setup) share this module.

/** @typedef {Record<string, any>} Table A TOML table. */

/** The countries that a card accepts. A test compares this list with image-builder/appliance/src/card/countries.rs. */
export const COUNTRIES = `
  AD AE AF AI AL AM AN AR AS AT AU AW AZ BA BB BD BE BF BG BH BL BM BN BO BR BS BT BW BY BZ
  CA CF CH CI CL CN CO CR CU CX CY CZ DE DK DM DO DZ EC EE EG ES ET FI FM FO FR GB GD GE GF
  GH GI GL GP GR GT GU GY HK HN HR HT HU ID IE IL IM IN IR IS IT JM JO JP KE KH KN KP KR KW
  KY KZ LB LC LI LK LS LT LU LV MA MC MD ME MF MH MK MN MO MP MQ MR MT MU MV MW MX MY NA NG
  NI NL NO NP NZ OM PA PE PF PG PH PK PL PM PR PT PW PY QA RE RO RS RU RW SA SE SG SI SK SM
  SN SR SV SX SY TC TD TG TH TN TR TT TW TZ UA UG US UY UZ VA VC VE VI VN VU WF WS YE YT ZA
  ZW`.trim().split(/\s+/);

/**
 * Browsers still report these old time zone names, which Debian's tzdata package no longer includes.
 * @type {Record<string, string>}
 */
const RENAMED_ZONES = {
  "Africa/Asmera": "Africa/Asmara",
  "America/Buenos_Aires": "America/Argentina/Buenos_Aires",
  "America/Catamarca": "America/Argentina/Catamarca",
  "America/Coral_Harbour": "America/Atikokan",
  "America/Cordoba": "America/Argentina/Cordoba",
  "America/Godthab": "America/Nuuk",
  "America/Indianapolis": "America/Indiana/Indianapolis",
  "America/Jujuy": "America/Argentina/Jujuy",
  "America/Louisville": "America/Kentucky/Louisville",
  "America/Mendoza": "America/Argentina/Mendoza",
  "Asia/Calcutta": "Asia/Kolkata",
  "Asia/Katmandu": "Asia/Kathmandu",
  "Asia/Rangoon": "Asia/Yangon",
  "Asia/Saigon": "Asia/Ho_Chi_Minh",
  "Atlantic/Faeroe": "Atlantic/Faroe",
  "Europe/Kiev": "Europe/Kyiv",
  "Pacific/Enderbury": "Pacific/Kanton",
  "Pacific/Ponape": "Pacific/Pohnpei",
  "Pacific/Truk": "Pacific/Chuuk",
};

/** @param {string} zone */
const currentName = (zone) => RENAMED_ZONES[zone] ?? zone;

/** Returns the time zones that the browser knows, under the names that a card uses. */
export const timeZones = () => [...new Set([...Intl.supportedValuesOf("timeZone").map(currentName), "UTC"])].sort();

/** Returns the browser's time zone, or UTC if it has no named one. */
export function localTimeZone() {
  const zone = currentName(new Intl.DateTimeFormat().resolvedOptions().timeZone);
  return timeZones().includes(zone) ? zone : "UTC";
}

/** Returns the country of the browser's time zone, or "". The browser's language is no guide: en-US is used everywhere. */
export function localCountry() {
  const zone = localTimeZone();
  const matches = COUNTRIES.filter((country) => {
    /** @type {Table} */
    const locale = new Intl.Locale("und", { region: country });
    return locale.region === country && (locale.getTimeZones?.() ?? locale.timeZones ?? []).map(currentName).includes(zone);
  });
  return matches.length === 1 ? matches[0] : "";
}

/**
 * Returns an option for each country, sorted by its name in `language`.
 * @param {string} language
 */
export function countryOptions(language) {
  const names = new Intl.DisplayNames(language, { type: "region" });
  return COUNTRIES.map((code) => new Option(`${names.of(code)} (${code})`, code)).sort((a, b) => a.text.localeCompare(b.text, language));
}

/** @param {string} name */
export const isHostName = (name) => /^(?!-)[a-z0-9-]{0,62}[a-z0-9]$/.test(name) && name !== "localhost";

/** @param {string} ssid */
export const isSsid = (ssid) => ssid !== "" && new TextEncoder().encode(ssid).length <= 32;

/**
 * Returns whether a card accepts this Wi-Fi password. An open network has an empty one.
 * @param {string} password
 */
export const isWifiPassword = (password) => /^(|[ -~]{8,63}|[0-9a-fA-F]{64})$/.test(password);

/** @param {string} text */
function quote(text) {
  const escaped = text.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n").replace(/\p{Cc}/gu, (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return `"${escaped}"`;
}

/**
 * @param {Table} table
 * @returns {string[]}
 */
const assignments = (table) =>
  Object.entries(table)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `${/^[\w-]+$/.test(key) ? key : quote(key)} = ${inline(value)}`);

/**
 * @param {any} value
 * @returns {string}
 */
function inline(value) {
  if (typeof value === "string") return quote(value);
  if (Array.isArray(value)) return `[${value.map(inline).join(", ")}]`;
  if (value instanceof Date) return value.toISOString();
  return typeof value === "object" ? `{ ${assignments(value).join(", ")} }` : String(value);
}

/**
 * Returns the text of the file, with one line for each setting that is not undefined.
 * @param {Table} settings The node's settings, with the system's settings in `card`.
 * @param {string} comment The first line.
 */
export const toToml = ({ card = {}, ...node }, comment) => [`# ${comment}`, ...assignments(node), "", "[card]", ...assignments(card), ""].join("\n");

/**
 * Saves `text` as bramble.toml in the browser's download folder.
 * @param {string} text
 */
export function download(text) {
  const link = document.createElement("a");
  // Some browsers would add .txt to the name of a text file.
  link.href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  link.download = "bramble.toml";
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
