// The global `Intl`.
const { unsupported } = require("../node/errors.js");
const { Collator } = require("./collator.js");
const { DateTimeFormat } = require("./dates.js");
const { supportedLocalesOf } = require("./locale.js");
const { NumberFormat } = require("./numbers.js");

/** These classes can also be called without `new`. @param {any} type */
const callable = (type) => new Proxy(Object.assign(type, { supportedLocalesOf }), { apply: (_type, _self, values) => new type(...values) });

const Intl = { Collator: callable(Collator), DateTimeFormat: callable(DateTimeFormat), NumberFormat: callable(NumberFormat) };
unsupported(Intl, "Intl", "RelativeTimeFormat PluralRules ListFormat DisplayNames Segmenter Locale", "Only DateTimeFormat, NumberFormat and Collator are");

module.exports = { Intl };
