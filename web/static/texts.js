// Texts in the page's language. Modules name them by their key in `web/texts/`, and the build puts the text in the key's place.

const { lang } = document.documentElement;

/** The page's language; with the browser's region, which decides how dates and numbers are written. Days have 24 hours, as in logs. */
export const LANGUAGE = `${navigator.languages.find((wish) => new RegExp(`^${lang}(-[A-Za-z]{2})?$`).test(wish)) ?? lang}-u-hc-h23`;

const numbers = new Intl.NumberFormat(LANGUAGE);
const plurals = new Intl.PluralRules(LANGUAGE);
const PLACEHOLDER = /\{(\w+)\}/;

/** The pieces of a text, with `values` in place of its placeholders: as children of an element. `count` chooses among plural forms. */
export function parts(text, values = {}) {
  const form = typeof text === "string" ? text : text[plurals.select(values.count)] ?? text.other;
  const written = (value) => (typeof value === "number" ? numbers.format(value) : value ?? "");
  return form.split(PLACEHOLDER).map((piece, at) => (at % 2 ? written(values[piece]) : piece));
}

/** The same as one string. */
export const t = (text, values) => parts(text, values).join("");
