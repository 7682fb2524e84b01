// Refuses the items and results that cannot be copied.
const { Mistake } = require("../calls/mistake.js");
const host = require("../node/host.js");

/** Names a value's type for a message. @param {any} value @returns {string} */
function kindOf(value) {
  if (typeof value === "number" || value === undefined) return String(value);
  return host.isProxy(value) ? "Proxy" : value.constructor?.name || value[Symbol.toStringTag] || "Object";
}

/** @param {any} value @returns {never} */
function reject(value) {
  throw new Mistake("map-exact-value", { kind: kindOf(value) });
}

module.exports = { kindOf, reject };
