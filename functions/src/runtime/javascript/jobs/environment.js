// Finds the values that every worker already has, and the changes that the program has made to them.
const host = require("../node/host.js");
const { sources } = /** @type {any} */ (require("../node/loader.js"));
const { builtIn } = /** @type {any} */ (require("../node/registry.js"));
const { isOwnFunction, propertyOf } = require("./graph.js");

const STANDARD = "Object Function Array String Number Boolean BigInt Math JSON Date RegExp Map Set Error".split(" ");

/** @param {RegExp} pattern */
const isMentioned = (pattern) => [...sources.values()].some((text) => pattern.test(text));

/** Returns whether the program has set a property of the global object or of a standard one. @param {object} owner @param {string | symbol} key */
function isChanged(owner, key) {
  const { value, get, enumerable, writable } = propertyOf(owner, key);
  if (isOwnFunction(value ?? get)) return true;
  if (owner !== globalThis) return Boolean(enumerable) && value?.fileName !== "<bramble>";
  if (Object(value) !== value) return Boolean(writable);
  return Boolean(enumerable) && key !== "performance" && !(typeof value === "function" && value.name === key);
}

/** Returns the standard objects that the program has changed, each with the changed keys. */
function patches() {
  const owners = STANDARD.map((name) => Reflect.get(globalThis, name)).flatMap((type) => [type, type.prototype ?? {}]);
  return owners.map((owner) => ({ owner, keys: Reflect.ownKeys(owner).filter((key) => isChanged(owner, key)) })).filter(({ keys }) => keys.length > 0);
}

/** Returns the built-in values, each with its module (empty for a global) and the keys that lead to it. */
function builtInPaths() {
  /** @type {Map<any, string[]>} */
  const paths = new Map([[globalThis, [""]]]);
  for (const name of Object.keys(builtIn)) if (isMentioned(new RegExp(`["'\`:]${name}["'\`]`))) paths.set(builtIn[name](), [name]);
  for (const [owner, path] of paths) {
    if (path.length > (path[0] ? 1 : 2) && path.at(-1) !== "prototype") continue;
    const isStandard = owner === globalThis || STANDARD.includes(path[1]);
    for (const key of Object.getOwnPropertyNames(owner)) {
      const { value } = propertyOf(owner, key);
      if (Object(value) !== value || paths.has(value) || (isStandard ? isChanged(owner, key) : isOwnFunction(value))) continue;
      paths.set(value, [...path, key]);
    }
  }
  return paths;
}

/** Returns the arguments, and the environment variables that may differ on a worker. Deleted ones are null. */
function processState() {
  if (!isMentioned(/\bprocess\b/)) return undefined;
  const { env, argv } = /** @type {any} */ (require("../node/process.js"));
  const initial = Object.fromEntries(host.environment);
  const readsRequest = isMentioned(/Http_/);
  const names = Object.keys({ ...initial, ...env }).filter((name) => env[name] !== initial[name] || (readsRequest && name.startsWith("Http_")));
  return { argv, env: names.map((name) => [name, env[name] ?? null]) };
}

module.exports = { builtInPaths, isChanged, patches, processState };
