// Creates, reads and checks the settings in a bramble.toml. It uses no DOM, so the boot test also runs it in Node.js.

import { COUNTRIES, isHostName, isSsid, isWifiPassword, toToml } from "../static/card-file.js";
import { LIST_KEYS, TEXT_KEYS } from "./form.js";
import { ENTERPRISE_KEYS, checkEnterprise, checkNetwork, isDer, isPem } from "./network.js";
import { Problem } from "./problem.js";
import { parseToml } from "./vendor/libraries.js";

/** @typedef {import("../static/card-file.js").Table} Table */

/** The largest file that a card reads. */
export const MAX_BYTES = 64 * 1024;

/** The alphabet of `bramble-image customise`, which omits characters that are easily confused. */
const ALPHABET = "abcdefghjkmnpqrstuvwxyz23456789";

/**
 * Returns a secret made of groups of five random characters.
 * @param {number} groups
 */
function secret(groups) {
  let text = "";
  while (text.length < groups * 5) {
    // Discarding the 32nd value makes all 31 characters equally likely.
    text += ALPHABET[crypto.getRandomValues(new Uint8Array(1))[0] & 31] ?? "";
  }
  return text.replace(/.{5}(?!$)/g, "$&-");
}

/**
 * Returns the settings with a join key and a way to sign in, generating whichever is missing.
 * @param {Table} settings
 * @returns {Table}
 */
export function withSecrets(settings) {
  const code = settings.first_visit_code ?? (settings.admin_password_hash ? undefined : secret(2));
  return { ...settings, join_key: settings.join_key ?? secret(5), first_visit_code: code };
}

/**
 * Returns the text of bramble.toml.
 * @param {Table} settings
 */
export function write(settings) {
  const text = toToml(settings, "Created by the Bramble setup page. Keep this file private: it contains the join key.");
  if (new TextEncoder().encode(text).length > MAX_BYTES) throw new Problem("too_large");
  return text;
}

/**
 * Decodes a file as a card does, whichever editor saved it.
 * @param {Uint8Array} bytes
 */
function decode(bytes) {
  if (bytes[0] === 0xfe || bytes[0] === 0) return new TextDecoder("utf-16be").decode(bytes);
  if (bytes[0] === 0xff || bytes[1] === 0) return new TextDecoder("utf-16le").decode(bytes);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder("windows-1252").decode(bytes);
  }
}

/**
 * Parses TOML, accepting the curly quotes that word processors put around values.
 * @param {string} text
 * @returns {Table}
 */
function parse(text) {
  // TextEdit curls only the quotes beside edited text, so `ssid = "Lab”, password = “secret"` would be one valid string.
  const lines = text.replace(/\r\n?/g, "\n").replace(/(=\s*"[^"\n]*?)[”“](?=[\s,{}]*,[\s{]*\w+\s*=\s*(?:["“”„]|true|false))/g, '$1"');
  const straightened = lines.replace(/#.*|"(?:\\.|[^"\\\n])*"|'[^'\n]*'|["“”„](.*?)["“”]|[‘‚](.*?)[‘’]/g, (all, double, single) => {
    if (double !== undefined) return `"${double}"`;
    return single === undefined ? all : `'${single}'`;
  });
  let line = 1;
  for (const attempt of [lines, straightened]) {
    try {
      return parseToml(attempt);
    } catch (error) {
      // The parser's own message quotes the line, which may hold a secret.
      line = /** @type {{line?: number}} */ (error).line ?? line;
    }
  }
  throw new Problem("syntax", { line });
}

/** @param {unknown} value */
const isTable = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @param {unknown} value */
const isText = (value) => typeof value === "string";

/** @param {Table} network */
function isNetwork(network) {
  const { hidden = false, ...texts } = network;
  const areKnown = Object.entries(texts).every(([key, value]) => ["ssid", "password", ...ENTERPRISE_KEYS].includes(key) && isText(value));
  return areKnown && typeof hidden === "boolean" && isSsid(texts.ssid ?? "") && /^(peap|ttls|ttls-pap)$/i.test(texts.method ?? "peap");
}

/**
 * Checks the type of each setting that the form or the class card shows.
 * @type {Record<string, (value: any) => boolean>}
 */
const TYPES = {
  ...Object.fromEntries(TEXT_KEYS.map((key) => [key, isText])),
  ...Object.fromEntries(LIST_KEYS.map((key) => [key, (/** @type {unknown} */ list) => [list].flat().every(isText)])),
  addresses: (addresses) => isTable(addresses) && Object.values(addresses).every(isText),
  wifi: (networks) => [networks].flat().every(isNetwork),
  access_point: isNetwork,
};

/** @type {(least: number, most?: number) => (text: string) => boolean} */
const hasLength = (least, most = Infinity) => (text) => [...text].length >= least && [...text].length <= most;

/**
 * The card's rules for the text settings that the page relies on.
 * @type {Record<string, (text: string) => boolean>}
 */
const RULES = {
  bramble: (name) => isHostName(name.toLowerCase()),
  portal: (name) => isHostName(name.toLowerCase()),
  join_key: hasLength(16, 256),
  first_visit_code: hasLength(8),
  admin_password_hash: (hash) => /^\$argon2id\$v=19\$m=19456,t=2,p=1\$[A-Za-z0-9+/]{22}\$[A-Za-z0-9+/]{43}$/.test(hash),
  country: (code) => COUNTRIES.includes(code.toUpperCase()),
  time_zone: (zone) => /^[\w+-]+(\/[\w+-]+)*$/.test(zone),
};

/** The settings that belong above `[card]`. */
const NODE_KEYS = [
  "bramble", "portal", "join_key", "node_name", "first_visit_code", "admin_password", "admin_password_hash", "interfaces", "peers",
  "engine", "docker", "light", "https_port",
];

/**
 * Reads an existing bramble.toml. Settings that the page has no field for are preserved.
 * @param {Uint8Array} bytes
 * @returns {Table}
 */
export function read(bytes) {
  if (bytes.length > MAX_BYTES) throw new Problem("too_large");
  // macOS stores a file's attributes on FAT drives in a second file, which starts with these bytes.
  if ([0, 5, 0x16, 7].every((byte, at) => bytes[at] === byte)) throw new Problem("apple_double");
  const { card = {}, ...node } = parse(decode(bytes));
  if (!isTable(card)) throw new Problem("invalid_setting", { key: "card" });
  for (const key of Object.keys(card).filter((key) => NODE_KEYS.includes(key))) throw new Problem("misplaced", { key });
  // A card also applies these when the [card] line is missing.
  for (const key of Object.keys(TYPES).filter((key) => key in node)) {
    card[key] ??= node[key];
    delete node[key];
  }
  for (const key of Object.keys(node).filter((key) => !NODE_KEYS.includes(key))) throw new Problem("unknown_setting", { key });
  if (Object.keys({ ...node, ...card }).length === 0) throw new Problem("no_settings");

  for (const key of Object.keys(TYPES).filter((key) => key in card && !TYPES[key](card[key]))) throw new Problem("invalid_setting", { key });
  for (const table of [node, card]) {
    for (const key of Object.keys(RULES).filter((key) => key in table)) {
      if (typeof table[key] !== "string" || !RULES[key](table[key].trim())) throw new Problem("invalid_setting", { key });
      table[key] = table[key].trim();
    }
  }
  if ("wifi" in card) card.wifi = [card.wifi].flat();
  for (const network of card.wifi ?? []) network.method &&= network.method.toLowerCase();
  card.country &&= card.country.toUpperCase();
  node.bramble = (node.bramble ?? "bramble").toLowerCase();
  node.portal &&= node.portal.toLowerCase();
  return { ...node, card };
}

/**
 * Returns the certificates in a PEM or DER file as PEM text, so that users have only one file to copy.
 * @param {Uint8Array} bytes
 */
export function readCertificate(bytes) {
  if (bytes.length > MAX_BYTES) throw new Problem("invalid_certificate");
  const binary = Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
  if (isDer(binary)) return `-----BEGIN CERTIFICATE-----\n${btoa(binary).replace(/.{1,64}/g, "$&\n")}-----END CERTIFICATE-----`;
  const text = decode(bytes);
  if (!isPem(text)) throw new Problem("invalid_certificate");
  return text;
}

/**
 * Throws a Problem for the first setting from the form that a card would reject.
 * @param {Table} settings
 */
export function check({ bramble, card }) {
  if (!isHostName(bramble)) throw new Problem("invalid_name", { field: "bramble" });
  checkNetwork(card);
  const network = card.wifi?.[0];
  if (!network) return;
  if (card.access_point) throw new Problem("access_point_and_wifi", { field: "ssid" });
  if (!isSsid(network.ssid)) throw new Problem("invalid_ssid", { field: "ssid" });
  if (ENTERPRISE_KEYS.some((key) => network[key])) checkEnterprise(network);
  else if (!isWifiPassword(network.password ?? "")) throw new Problem("invalid_password", { field: "password" });
  if (!card.country) throw new Problem("no_country", { field: "country" });
}
