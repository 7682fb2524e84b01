// `util.format`, which `console` uses. Printing only strings and numbers does not load inspect.js.

/** @param {unknown} value @param {object} [options] @returns {string} */
function shown(value, options) {
  if (typeof value === "number" && !options) return Object.is(value, -0) ? "-0" : String(value);
  return require("./inspect.js").inspect(value, options);
}

/** Returns whether a class or object of the program defines how a value becomes a string. @param {any} value */
function hasOwnString(value) {
  const method = value[Symbol.toPrimitive] ?? value.toString;
  return typeof method === "function" && !Function.prototype.toString.call(method).includes("[native code]");
}

/** @param {string} letter @param {any} value @param {object | undefined} options */
function converted(letter, value, options) {
  if (letter === "c") return "";
  if (letter === "O") return shown(value, options);
  if (letter === "o") return shown(value, { ...options, showHidden: true, depth: 4 });
  if (letter === "j") {
    try {
      return String(JSON.stringify(value));
    } catch (error) {
      if (/circular/.test(String(error))) return "[Circular]";
      throw error;
    }
  }
  if (typeof value === "bigint" && letter !== "f") return `${value}n`;
  if (letter === "s") {
    const isPlain = typeof value === "object" && value !== null && !hasOwnString(value);
    return isPlain || typeof value === "number" ? shown(value, { ...options, depth: 0 }) : String(value);
  }
  if (typeof value === "symbol") return "NaN";
  return shown(letter === "d" ? Number(value) : letter === "i" ? parseInt(value) : parseFloat(value));
}

/** @param {object | undefined} options @param {unknown[]} values */
function formatWithOptions(options, ...values) {
  if (typeof values[0] === "string" && values.length > 1) {
    values[0] = values[0].replace(/%([sdifjoOc%])/g, (all, letter) => {
      if (letter === "%") return "%";
      return values.length > 1 ? converted(letter, values.splice(1, 1)[0], options) : all;
    });
  }
  return values.map((value) => (typeof value === "string" ? value : shown(value, options))).join(" ");
}

/** @param {unknown[]} values */
const format = (...values) => formatWithOptions(undefined, ...values);

module.exports = { format, formatWithOptions };
