// `Intl.Collator` and `localeCompare`, in one order for all languages: by letter, then by accent, then by case.

const order = (/** @type {string} */ one, /** @type {string} */ other) => Number(one > other) - Number(one < other);
/** Punctuation in its order, which is before digits and letters. */
const SIGNS = " _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$";

class Collator {
  /** @param {unknown} [_locales] @param {Record<string, any>} [options] */
  constructor(_locales, { numeric = false, sensitivity = "variant", caseFirst = "false", ignorePunctuation = false } = {}) {
    /** @param {string} text */
    const letters = (text) => {
      const plain = text.toLowerCase().replaceAll("ß", "ss").replace(/\p{M}/gu, "").replace(/[ -/:-@[-`{-~]/g, (sign) => String.fromCharCode(SIGNS.indexOf(sign) + 1));
      return numeric ? plain.replace(/\d+/g, (digits) => digits.padStart(40, "0")) : plain;
    };
    const accents = (/** @type {string} */ text) => text.replace(/\P{M}/gu, " ").trimEnd();
    const cases = (/** @type {string} */ text) => text.replace(/\P{L}/gu, "").replace(/./gu, (letter) => String(Number((letter === letter.toLowerCase()) === (caseFirst === "upper"))));
    const levels = [letters, ...(/accent|variant/.test(sensitivity) ? [accents] : []), ...(/case|variant/.test(sensitivity) ? [cases] : [])];
    /** Sorting compares each string many times. @type {Map<string, string>} */
    const keys = new Map();
    /** @param {string} text */
    const keyOf = (text) => {
      let key = keys.get(text);
      if (key !== undefined) return key;
      const plain = (ignorePunctuation ? text.replace(/[\p{P}\s]/gu, "") : text).normalize("NFD");
      key = levels.map((level) => level(plain)).join("\0");
      if (keys.size === 0) Promise.resolve().then(() => keys.clear());
      keys.set(text, key);
      return key;
    };
    /** @param {unknown} one @param {unknown} other */
    this.compare = (one, other) => order(keyOf(String(one)), keyOf(String(other)));
  }
}

let last = { options: "", collator: new Collator() };

/** @param {unknown} one @param {unknown} other @param {Record<string, any>} [given] */
function compare(one, other, given) {
  const options = given ? JSON.stringify(given) : "";
  if (options !== last.options) last = { options, collator: new Collator(undefined, given) };
  return last.collator.compare(one, other);
}

module.exports = { Collator, compare };
