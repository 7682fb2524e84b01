// The built-in modules and globals. Each is loaded on first use, so that a function pays only for what it needs.

/** What a function can require or import, with or without the prefix `node:`. @type {Record<string, () => any>} */
exports.builtIn = {
  bramble: () => require("../bramble.js"),
  buffer: () => require("./buffer.js"),
  console: () => require("./console.js").console,
  events: () => require("./events.js"),
  fs: () => require("./fs.js"),
  "fs/promises": () => require("./fs.js").promises,
  path: () => require("./path.js"),
  process: () => require("./process.js"),
  readline: () => require("../calls/readline.js"),
  "readline/promises": () => require("../calls/readline.js").promises,
};

/**
 * Defines properties whose values come from a module that is loaded when one of them is first read.
 * @param {object} target @param {string} names separated by spaces @param {() => any} load
 */
function lazy(target, names, load) {
  for (const name of names.split(" ")) {
    const set = (/** @type {unknown} */ value) => {
      Reflect.defineProperty(target, name, { value, writable: true, configurable: true });
    };
    const get = () => {
      const value = load()[name];
      set(value);
      return value;
    };
    Object.defineProperty(target, name, { get, set, configurable: true, enumerable: target !== globalThis });
  }
}
exports.lazy = lazy;

lazy(globalThis, "global", () => ({ global: globalThis }));
lazy(globalThis, "kv", () => require("../bramble.js"));
lazy(globalThis, "Buffer", () => require("./buffer.js"));
lazy(globalThis, "console", () => require("./console.js"));
lazy(globalThis, "process", () => ({ process: require("./process.js") }));
lazy(globalThis, "setTimeout setInterval setImmediate clearTimeout clearInterval clearImmediate", () => require("./timers.js"));
lazy(globalThis, "TextDecoder TextEncoder URL URLSearchParams Headers fetch", () => require("../web.js"));
