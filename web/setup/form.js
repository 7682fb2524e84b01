// Converts between the form's fields and the settings. Each field is named after its setting.

import { ENTERPRISE_KEYS } from "./network.js";
import { Problem } from "./problem.js";

/** @typedef {import("../static/card-file.js").Table} Table */

/** The card's settings that the form edits, apart from `wifi` and `addresses`. */
export const TEXT_KEYS = ["country", "time_zone", "address", "gateway", "proxy", "proxy_ca"];
export const LIST_KEYS = ["time_servers", "dns_servers", "proxy_exceptions"];

/** @type {(keys: string[], value: (key: string) => any) => Table} */
const table = (keys, value) => Object.fromEntries(keys.map((key) => [key, value(key)]));

/** @type {(items: any[]) => any[] | undefined} */
const unlessEmpty = (items) => (items.length > 0 ? items : undefined);

/**
 * Returns the value for each field of the form, by name.
 * @param {Table} settings
 * @returns {Table}
 */
export function toFields({ bramble, card }) {
  const network = card.wifi?.[0] ?? {};
  return {
    bramble,
    hidden: network.hidden ?? false,
    ...table(["ssid", "password", ...ENTERPRISE_KEYS], (key) => network[key] ?? ""),
    ...table(TEXT_KEYS, (key) => card[key] ?? ""),
    ...table(LIST_KEYS, (key) => [card[key] ?? []].flat().join(", ")),
    addresses: Object.entries(card.addresses ?? {}).map((entry) => entry.join(" ")).join("\n"),
  };
}

/**
 * Parses lines such as `pi-7f2a 192.168.1.21/24`.
 * @param {string} text
 */
function parseAddresses(text) {
  const addresses = new Map();
  for (const line of text.toLowerCase().split("\n").filter((line) => line.trim())) {
    const [name, ...rest] = line.trim().split(/[\s=,;]+/);
    // Windows writes MAC addresses with hyphens.
    const pi = /^([\da-f]{2}-){5}[\da-f]{2}$/.test(name) ? name.replaceAll("-", ":") : name;
    if (addresses.has(pi)) throw new Problem("listed_twice", { field: "addresses", value: pi });
    addresses.set(pi, rest.join(" "));
  }
  return addresses.size > 0 ? Object.fromEntries(addresses) : undefined;
}

/** @param {string} typed */
export const brambleName = (typed) => typed.trim().toLowerCase();

/**
 * Applies the form to `base`. Settings without a field keep their values.
 * @param {Table} base
 * @param {Table} fields
 * @returns {Table}
 */
export function fromFields(base, fields) {
  const trimmed = (/** @type {string} */ key) => fields[key].trim() || undefined;
  // Spaces are significant in network names and passwords.
  const network = { ...table(["ssid", "password", "hidden"], (key) => fields[key] || undefined), ...table(ENTERPRISE_KEYS, trimmed) };
  const others = base.card?.wifi?.slice(1) ?? [];
  const card = {
    ...base.card,
    wifi: unlessEmpty(Object.values(network).some(Boolean) ? [network, ...others] : others),
    ...table(TEXT_KEYS, trimmed),
    ...table(LIST_KEYS, (key) => unlessEmpty(fields[key].split(/[\s,;]+/).filter(Boolean))),
    addresses: parseAddresses(fields.addresses),
  };
  return { ...base, bramble: brambleName(fields.bramble), card };
}

/**
 * Returns the keys of the settings that the form does not show completely.
 * @param {Table} settings
 */
export function keysWithoutField({ card, ...node }) {
  const shown = ["bramble", "join_key", "first_visit_code", "addresses", ...TEXT_KEYS, ...LIST_KEYS, ...(card.wifi?.length > 1 ? [] : ["wifi"])];
  return Object.entries({ ...node, ...card }).filter(([key, value]) => value !== undefined && !shown.includes(key)).map(([key]) => key);
}
