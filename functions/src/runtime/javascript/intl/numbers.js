// `Intl.NumberFormat` and `toLocaleString` of numbers.
const { select, option, expand, warn } = require("./locale.js");

/** Returns the digits of a number that is not negative, and the position of its decimal point. @param {number | bigint} value @returns {[string, number]} */
function digitsOf(value) {
  if (typeof value === "bigint") return [String(value), String(value).length];
  const [mantissa, exponent] = value.toExponential().split("e");
  return [mantissa.replace(".", ""), Number(exponent) + 1];
}

/** Rounds decimal digits half up, and returns the whole part and the fraction. @param {string} digits @param {number} point @param {number} places */
function rounded(digits, point, places) {
  const kept = point + places;
  const scaled = kept < 0 ? 0n : BigInt(digits.padEnd(kept, "0").slice(0, kept)) + BigInt(digits[kept] >= "5");
  const text = String(scaled * 10n ** BigInt(Math.max(-places, 0))).padStart(places + 1, "0");
  return places > 0 ? [text.slice(0, -places), text.slice(-places)] : [text, ""];
}

class NumberFormat {
  #locale;
  /** @type {Record<string, any>} */
  #options;

  /** @param {unknown} [locales] @param {Record<string, any>} [options] */
  constructor(locales, options = {}) {
    this.#locale = select(locales);
    const style = option(options, "style", "decimal percent currency unit") ?? "decimal";
    const currency = options.currency?.toUpperCase();
    if (style === "currency" && !currency) throw new TypeError('the style "currency" needs the option `currency`, such as "EUR"');
    for (const [name, value] of Object.entries({ style, ...options })) {
      if (/^(style=unit|notation=[ces](?!tandard)|rounding|currencyDisplay=name|currencySign=acc|trailingZero)/.test(`${name}=${value}`)) warn(`${name}: "${value}" is not available for numbers`);
      if (/Digits$/.test(name) && value !== undefined && !(value >= 0 && value <= 100)) throw new RangeError(`${name} must be from 0 to 100`);
    }
    const standard = style === "currency" && !/^(JPY|KRW|ISK|CLP|VND)$/.test(currency) ? 2 : 0;
    const minimumFractionDigits = options.minimumFractionDigits ?? Math.min(standard, options.maximumFractionDigits ?? standard);
    const maximumFractionDigits = options.maximumFractionDigits ?? Math.max(minimumFractionDigits, style === "percent" || style === "currency" ? standard : 3);
    if (minimumFractionDigits > maximumFractionDigits) throw new RangeError("minimumFractionDigits is larger than maximumFractionDigits");
    this.#options = { ...options, style, ...(currency && { currency }), minimumFractionDigits, maximumFractionDigits };
    this.format = this.format.bind(this);
  }

  /** @param {number | bigint} value not negative */
  #digits(value) {
    if (value === Infinity || Number.isNaN(value)) return [value === Infinity ? { type: "infinity", value: "∞" } : { type: "nan", value: "NaN" }];
    const { style, useGrouping, minimumIntegerDigits = 1, minimumSignificantDigits, maximumSignificantDigits, ...limits } = this.#options;
    const [digits, unscaled] = digitsOf(value);
    const point = unscaled + (style === "percent" && value > 0 ? 2 : 0);
    const isSignificant = minimumSignificantDigits || maximumSignificantDigits;
    const [whole, fraction] = rounded(digits, point, isSignificant ? (maximumSignificantDigits ?? 21) - point : Number(limits.maximumFractionDigits));
    const decimals = fraction.replace(/0+$/, "").padEnd(isSignificant ? (minimumSignificantDigits ?? 1) - point : limits.minimumFractionDigits, "0");
    const { group, decimal, groupsFrom, hasLakhs } = this.#locale;
    const integer = whole.padStart(minimumIntegerDigits, "0");
    const isGrouped = useGrouping !== false && integer.length >= (useGrouping === true || useGrouping === "always" ? 4 : groupsFrom);
    const groups = isGrouped ? integer.split(hasLakhs ? /(?=(?:\d\d)*\d{3}$)/ : /(?=(?:\d{3})+$)/) : [integer];
    const parts = groups.flatMap((text) => [{ type: "group", value: group }, { type: "integer", value: text }]).slice(1);
    return decimals ? [...parts, { type: "decimal", value: decimal }, { type: "fraction", value: decimals }] : parts;
  }

  /** @param {unknown} [input] */
  formatToParts(input) {
    const value = typeof input === "bigint" ? input : Number(input);
    const isNegative = value < 0 || Object.is(value, -0);
    const digits = this.#digits(isNegative ? -value : value);
    const { style, currency, currencyDisplay, signDisplay = "auto" } = this.#options;
    const isZero = digits.every((part) => !/[1-9∞]/.test(part.value));
    const hasSign = { auto: isNegative, always: true, exceptZero: !isZero, negative: isNegative && !isZero }[String(signDisplay)];
    const { symbols, narrowSymbols, numbers, minus } = this.#locale;
    const symbol = (currencyDisplay === "narrowSymbol" ? narrowSymbols[currency] : /^(code|name)$/.test(currencyDisplay) ? currency : symbols[currency]) ?? currency;
    const patterns = style === "currency" && /[A-Z]$/.test(symbol) ? numbers.code : (numbers[style] ?? numbers.decimal);
    return expand(patterns[Number(Boolean(hasSign))], (type) => {
      if (type === "minusSign") return [isNegative ? { type, value: minus } : { type: "plusSign", value: "+" }];
      return type === "number" ? digits : [{ type, value: type === "currency" ? symbol : "%" }];
    });
  }

  /** @param {unknown} [value] */
  format(value) {
    return this.formatToParts(value).map((part) => part.value).join("");
  }

  resolvedOptions() {
    return { locale: this.#locale.tag, numberingSystem: "latn", ...this.#options };
  }
}

module.exports = { NumberFormat };
