// Prints functions/src/runtime/javascript/intl/locales.jsonl, from the Unicode CLDR data in the Node.js that runs this script.
//
// Each line is one locale. In patterns, `{d}` is a number, `{dd}` has two digits, and `{M#3}` is a word from the list `names[3]`.

// The first locale of a language also stands for its other regions.
const LOCALES = "en-US en-GB en-AU en-CA en-IE en-IN en-NZ de-DE de-AT de-CH fr-FR fr-CA es-ES es-MX it-IT nl-NL pt-BR pt-PT pl-PL cs-CZ sv-SE da-DK nb-NO fi-FI tr-TR uk-UA ru-RU ja-JP zh-CN ko-KR";
const CURRENCIES = "USD EUR GBP JPY CHF CAD AUD NZD CNY INR BRL MXN KRW SEK DKK NOK PLN CZK TRY UAH RUB".split(" ");
/** The zones that get names: the abbreviation and offset in minutes, a zone, and a month in which they apply. @type {[string, string, number][]} */
const ZONES = [
  ["UTC0", "UTC", 0], ["GMT0", "Europe/London", 0], ["BST60", "Europe/London", 6], ["CET60", "Europe/Berlin", 0], ["CEST120", "Europe/Berlin", 6],
  ["EET120", "Europe/Helsinki", 0], ["EEST180", "Europe/Helsinki", 6], ["EST-300", "America/New_York", 0], ["EDT-240", "America/New_York", 6],
  ["CST-360", "America/Chicago", 0], ["CDT-300", "America/Chicago", 6], ["MST-420", "America/Denver", 0], ["MDT-360", "America/Denver", 6],
  ["PST-480", "America/Los_Angeles", 0], ["PDT-420", "America/Los_Angeles", 6], ["JST540", "Asia/Tokyo", 0], ["IST330", "Asia/Kolkata", 0],
  ["AEST600", "Australia/Sydney", 6], ["AEDT660", "Australia/Sydney", 0],
];
const NUMERIC = [undefined, "numeric", "2-digit"];
const OPTIONAL = [undefined, "numeric"];
const STYLES = ["full", "long", "medium", "short"];
const SAMPLE = Date.UTC(2001, 1, 3, 4, 5, 6);
/** The letter of each field, and dates that produce all its words. @type {Record<string, [string, number[]?]>} */
const FIELDS = {
  year: ["y"], day: ["d"], hour: ["H"], minute: ["m"], second: ["s"], timeZoneName: ["z"],
  month: ["M", Array.from({ length: 12 }, (_, month) => Date.UTC(2001, month, 3))],
  weekday: ["E", Array.from({ length: 7 }, (_, day) => Date.UTC(2001, 1, 4 + day))],
  dayPeriod: ["a", [SAMPLE, SAMPLE + 12 * 3_600_000]],
};

/** Returns every combination of the options' values, the last option changing fastest. @param {Record<string, unknown[]>} choices */
const combinations = (choices) =>
  Object.entries(choices).reduce((all, [name, values]) => all.flatMap((one) => values.map((value) => ({ ...one, [name]: value }))), [{}]);

/** @param {string} tag */
function dates(tag) {
  /** @type {string[]} */
  const lists = [];
  const formatter = (/** @type {object} */ options) => new Intl.DateTimeFormat(tag, { timeZone: "UTC", ...options });
  /** @param {Record<string, unknown>} options */
  const pattern = (options) => {
    if (!Object.entries(options).some(([name, value]) => value && name !== "hourCycle")) return "";
    const format = formatter(options);
    const parts = format.formatToParts(SAMPLE).map(({ type, value }) => {
      // Browsers and Node.js print a plain space here, although the data has a narrow one.
      if (!FIELDS[type]) return value.replaceAll("\u202f", " ");
      const [letter, samples] = type === "hour" && options.hourCycle === "h12" ? ["h"] : FIELDS[type];
      if (!samples || /^\d+$/.test(value)) return `{${letter.repeat(value.length === 2 ? 2 : 1)}}`;
      const list = JSON.stringify(samples.map((date) => format.formatToParts(date).find((part) => part.type === type)?.value));
      if (!lists.includes(list)) lists.push(list);
      return `{${letter}#${lists.indexOf(list)}}`;
    });
    return parts.join("");
  };
  /** @param {Record<string, unknown>} date @param {Record<string, unknown>} time */
  const glue = (date, time) => {
    const joined = pattern({ ...date, ...time, hourCycle: "h23" }).replace(pattern(date), "{date}").replace(/\{H.*\{ss\}/, "{time}");
    return joined.includes("{date}") ? joined : "{date} {time}";
  };
  const zone = (/** @type {string} */ timeZone, /** @type {string} */ timeZoneName, month = 0) =>
    formatter({ timeZone, timeZoneName }).formatToParts(Date.UTC(2024, month, 15)).find((part) => part.type === "timeZoneName")?.value ?? "";
  const clock = { hour: "numeric", minute: "numeric", second: "numeric" };
  return {
    is12: formatter({ hour: "numeric" }).resolvedOptions().hour12,
    dates: combinations({ weekday: [undefined, "short", "long"], year: OPTIONAL, month: [...NUMERIC, "short", "long"], day: NUMERIC }).map(pattern),
    times: combinations({ hourCycle: ["h23", "h12"], hour: NUMERIC, minute: OPTIONAL, second: OPTIONAL }).map(pattern),
    dateStyles: STYLES.map((dateStyle) => pattern({ dateStyle })),
    timeStyles: ["h23", "h12"].map((hourCycle) => STYLES.map((timeStyle) => pattern({ timeStyle, hourCycle }))),
    glue: STYLES.map((dateStyle) => glue({ dateStyle }, { timeStyle: "medium" })),
    weekdayGlue: ["short", "long"].map((weekday) => glue({ weekday }, clock)),
    narrow: { E: pattern({ weekday: "narrow" }).match(/#(\d+)/)?.[1], M: pattern({ month: "narrow" }).match(/#(\d+)/)?.[1] },
    names: lists.map((list) => JSON.parse(list)),
    gmt: zone("America/Bogota", "shortOffset").match(/^(\p{L}+)(\D)/u)?.slice(1),
    zones: Object.fromEntries(ZONES.map(([key, name, month]) => [key, [zone(name, "short", month), zone(name, "long", month)]])),
  };
}

/** @param {string} tag */
function numbers(tag) {
  const parts = (/** @type {number} */ value, options = {}) => new Intl.NumberFormat(tag, options).formatToParts(value);
  const part = (/** @type {string} */ type, /** @type {number} */ value, options = {}) => parts(value, options).find((one) => one.type === type)?.value;
  const patterns = (/** @type {object} */ options) =>
    [1, -1].map((value) => parts(value, { ...options, maximumFractionDigits: 0 }).map((one) => (one.type === "literal" ? one.value : `{${one.type.replace("integer", "number")}}`)).join(""));
  const symbols = (/** @type {string} */ currencyDisplay) =>
    Object.fromEntries(CURRENCIES.map((currency) => [currency, part("currency", 1, { style: "currency", currency, currencyDisplay })]).filter(([code, symbol]) => code !== symbol));
  return {
    ...{ group: part("group", 1e6), decimal: part("decimal", 0.5), minus: part("minusSign", -1) },
    ...{ groupsFrom: part("group", 1000) ? 4 : 5, hasLakhs: parts(100_000).length > 3, symbols: symbols("symbol"), narrowSymbols: symbols("narrowSymbol") },
    numbers: {
      decimal: patterns({}),
      percent: patterns({ style: "percent" }),
      currency: patterns({ style: "currency", currency: "GBP", currencyDisplay: "narrowSymbol" }),
      code: patterns({ style: "currency", currency: "GBP", currencyDisplay: "code" }),
    },
  };
}

for (const tag of LOCALES.split(" ")) console.log(JSON.stringify({ tag, ...dates(tag), ...numbers(tag) }));
