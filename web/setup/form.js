// Converts between the form's fields and the settings.

/** @typedef {import("../static/card-file.js").Table} Table */

/**
 * Returns the value for each field of the form, by name.
 * @param {Table} settings
 * @returns {Table}
 */
export function toFields({ bramble, card }) {
  const { ssid = "", password = "", hidden = false } = card.wifi?.[0] ?? {};
  return { bramble, time_zone: card.time_zone ?? "", country: card.country ?? "", ssid, password, hidden };
}

/**
 * Applies the form to `base`. Settings without a field keep their values.
 * @param {Table} base
 * @param {Table} fields
 * @returns {Table}
 */
export function fromFields(base, fields) {
  const [first, ...others] = base.card?.wifi ?? [];
  // Spaces are significant in network names and passwords.
  const entered = { ssid: fields.ssid, password: fields.password || undefined, hidden: fields.hidden || undefined };
  const wifi = Object.values(entered).some(Boolean) ? [{ ...first, ...entered }, ...others] : others;
  const card = {
    ...base.card,
    wifi: wifi.length > 0 ? wifi : undefined,
    country: fields.country || undefined,
    time_zone: fields.time_zone || undefined,
  };
  return { ...base, bramble: fields.bramble.trim().toLowerCase(), card };
}

/**
 * Returns the keys of the settings that have no field.
 * @param {Table} settings
 */
export function keysWithoutField({ card, ...node }) {
  const shown = ["bramble", "join_key", "first_visit_code", "country", "time_zone", ...(card.wifi?.length > 1 ? [] : ["wifi"])];
  return Object.entries({ ...node, ...card }).filter(([key, value]) => value !== undefined && !shown.includes(key)).map(([key]) => key);
}
