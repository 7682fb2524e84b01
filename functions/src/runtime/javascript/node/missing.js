// Advice for a module that Bramble does not have.
const { builtIn } = require("./registry.js");

/** @param {string} name @param {boolean} isOwnFile whether the function has a file of that name */
exports.advice = (name, isOwnFile) => {
  if (isOwnFile) return `To load the function's own file, write \`./${name}\``;
  if (/^(node:)?(https?|http2|axios|node-fetch|request|got|superagent|undici)$/.test(name)) return "Use `fetch` to call other servers";
  if (name === "uuid") return "Use `crypto.randomUUID()` instead";
  const known = Object.keys(builtIn).filter((one) => !one.includes("/"));
  return `You can use the function's own files and these modules: ${known.sort().join(", ")}. Other modules and npm packages need an image`;
};
