// The built-in modules and globals. Each is loaded on first use, so that a function pays only for what it needs.

/** What a function can require or import, with or without the prefix `node:`. @type {Record<string, () => any>} */
exports.builtIn = {
  assert: () => require("./assert.js"),
  "assert/strict": () => require("./assert.js").strict,
  bramble: () => require("../bramble.js"),
  buffer: () => require("./buffer.js"),
  console: () => require("./console.js").console,
  crypto: () => require("./crypto.js"),
  events: () => require("./events.js"),
  fs: () => require("./fs.js"),
  "fs/promises": () => require("./fs.js").promises,
  module: () => require("./loader.js").moduleApi,
  os: () => require("./os.js"),
  path: () => require("./path.js"),
  "path/posix": () => require("./path.js"),
  perf_hooks: () => ({ performance }),
  process: () => require("./process.js"),
  querystring: () => require("./querystring.js"),
  readline: () => require("../calls/readline.js"),
  "readline/promises": () => require("../calls/readline.js").promises,
  string_decoder: () => ({ StringDecoder: require("../web/text.js").StringDecoder }),
  timers: () => require("./timers.js"),
  "timers/promises": () => require("./timers.js").promises,
  url: () => require("./url.js"),
  util: () => require("./util.js"),
  "util/types": () => require("./util.js").types,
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
lazy(globalThis, "Blob File FormData", () => require("../web/blob.js"));
lazy(globalThis, "structuredClone", () => require("../web/clone.js"));
lazy(globalThis, "crypto CryptoKey", () => require("../web/crypto.js"));
lazy(globalThis, "AbortController AbortSignal CustomEvent Event EventTarget", () => require("../web/events.js"));
lazy(globalThis, "fetch Request Response", () => require("../web/fetch.js"));
lazy(globalThis, "Headers", () => require("../web/headers.js"));
lazy(globalThis, "ReadableStream", () => require("../web/stream.js"));
lazy(globalThis, "TextDecoder TextEncoder", () => require("../web/text.js"));
lazy(globalThis, "URL URLSearchParams", () => require("../web/url.js"));
lazy(globalThis, "Intl", () => require("../intl/intl.js"));

/** Replaces a method of the engine that ignores its locale and options. @param {any} type @param {string} name @param {(self: any, ...values: any[]) => unknown} work */
function localise(type, name, work) {
  type.prototype[name] = function (/** @type {unknown[]} */ ...values) {
    return work(this, ...values);
  };
}

for (const [name, fields] of /** @type {const} */ ([["toLocaleString", "both"], ["toLocaleDateString", "date"], ["toLocaleTimeString", "time"]])) {
  localise(Date, name, (date, locales, options) =>
    Number.isNaN(date.getTime()) ? "Invalid Date" : new (require("../intl/dates.js").DateTimeFormat)(locales, options, fields).format(date),
  );
}
for (const type of [Number, BigInt]) {
  localise(type, "toLocaleString", (number, locales, options) => new (require("../intl/numbers.js").NumberFormat)(locales, options).format(number));
}
localise(String, "localeCompare", (text, other, _locales, options) => require("../intl/collator.js").compare(text, other, options));
