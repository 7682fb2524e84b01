// Advice for a module that Bramble does not have.
const { builtIn } = require("./registry.js");

/** @type {[RegExp, string][]} */
const REPLACEMENTS = [
  [/^(node:)?(https?|http2|axios|node-fetch|request|got|superagent|undici)$/, "fetch"],
  [/^uuid$/, "crypto.randomUUID()"],
  [/^(prompt|readline)-sync$/, "input()"],
];

/**
 * Returns an id in calls/messages.js, and its arguments.
 * @param {string} name @param {boolean} isOwnFile whether the function has a file of that name
 * @returns {[string, Record<string, string>]}
 */
exports.explanation = (name, isOwnFile) => {
  if (isOwnFile) return ["own-module", { module: name }];
  const instead = REPLACEMENTS.find(([pattern]) => pattern.test(name))?.[1];
  if (instead) return ["replaced-module", { module: name, instead }];
  const known = Object.keys(builtIn).filter((one) => !one.includes("/"));
  return ["unknown-module", { module: name, known: known.sort().join(", ") }];
};
