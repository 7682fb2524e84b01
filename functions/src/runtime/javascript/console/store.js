// Gives each check an empty key-value store of its own.

/** @type {Map<string, string>} */
const values = new Map();

/** Responds as the node would to a request for `/kv/REST`. @param {string} method @param {string} rest @param {string} body */
function ask(method, rest, body) {
  const [key = "", argument = ""] = rest.split(/\?\w+=/).map(decodeURIComponent);
  if (!key) return JSON.stringify([...values.keys()].filter((name) => name.startsWith(argument)).sort());
  if (method === "PUT") values.set(key, body);
  else if (method === "POST") values.set(key, String(Number(values.get(key) ?? 0) + Number(argument)));
  else if (method === "DELETE") values.delete(key);
  return values.get(key);
}

module.exports = { ask };
