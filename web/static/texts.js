// Texts in the page's language. Modules name them by their key in `web/texts/`, and the build puts the text in the key's place.

/** The page's language; with the browser's region, which decides how dates and numbers are written. */
export const LANGUAGE = navigator.languages.find((wish) => wish.split("-")[0] === document.documentElement.lang) ?? document.documentElement.lang;

const numbers = new Intl.NumberFormat(LANGUAGE);
const plurals = new Intl.PluralRules(LANGUAGE);
export const PLACEHOLDER = /\{(\w+)\}/;

/** The pieces of a text, with `values` in place of its placeholders: as children of an element. `count` chooses among plural forms. */
export function parts(text, values = {}) {
  const form = typeof text === "string" ? text : text[plurals.select(values.count)] ?? text.other;
  const written = (value) => (typeof value === "number" ? numbers.format(value) : value ?? "");
  return form.split(PLACEHOLDER).map((piece, at) => (at % 2 ? written(values[piece]) : piece));
}

/** The same as one string. */
export const t = (text, values) => parts(text, values).join("");
