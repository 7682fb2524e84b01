// `Intl.DateTimeFormat` and the `toLocale…String` methods of dates.
const { select, option, expand, warn } = require("./locale.js");
const { offsetIn, localZone } = require("./zones.js");

const STYLES = ["full", "long", "medium", "short"];
const NUMERIC = "numeric 2-digit";
/** @type {Record<string, string>} */
const TYPES = { E: "weekday", y: "year", M: "month", d: "day", H: "hour", h: "hour", m: "minute", s: "second", a: "dayPeriod", z: "timeZoneName" };

/** Returns the pattern for the fields that the options select. @param {any} locale @param {Record<string, any>} options @param {boolean} is12 */
function patternOf(locale, options, is12) {
  /** Returns 0 for a missing option, or the position of its value from 1. @param {string} name @param {string} allowed */
  const index = (name, allowed) => allowed.split(" ").indexOf(option(options, name, allowed)) + 1;
  const [dateStyle, timeStyle] = [index("dateStyle", STYLES.join(" ")), index("timeStyle", STYLES.join(" "))];
  const [weekday, month] = [index("weekday", "short long narrow"), index("month", `${NUMERIC} short long narrow`)];
  const [year, day, hour, minute, second] = ["year", "day", "hour", "minute", "second"].map((name) => index(name, NUMERIC));
  let date, time, glue;
  if (dateStyle || timeStyle) {
    if (weekday || year || month || day || hour || minute || second || options.timeZoneName) throw new TypeError("dateStyle and timeStyle cannot be combined with options for single fields");
    [date, time, glue] = [locale.dateStyles[dateStyle - 1], locale.timeStyles[Number(is12)][timeStyle - 1], locale.glue[dateStyle - 1]];
  } else {
    const narrow = (/** @type {boolean} */ isNarrow, /** @type {string} */ letter) => (isNarrow ? `{${letter}#${locale.narrow[letter]}}` : "$&");
    date = locale.dates[(((weekday === 3 ? 1 : weekday) * 2 + Math.sign(year)) * 5 + (month === 5 ? 3 : month)) * 3 + day];
    date = date.replace(/\{E#\d+\}/, narrow(weekday === 3, "E")).replace(/\{M#\d+\}/, narrow(month === 5, "M")).replace("{y}", year === 2 ? "{yy}" : "{y}");
    time = locale.times[((Number(is12) * 3 + hour) * 2 + Math.sign(minute)) * 2 + Math.sign(second)];
    if (options.fractionalSecondDigits) time = time.replace(/\{s+\}/, `$&${locale.decimal}{S}`);
    if (options.timeZoneName) time = `${time} {z}`.trimStart();
    glue = !weekday || month || day || year ? locale.glue[month === 4 ? Number(!weekday) : month === 3 ? 2 : 3] : locale.weekdayGlue[weekday === 2 ? 1 : 0];
  }
  return date && time ? glue.replace("{date}", date).replace("{time}", time) : date || time;
}

/** @param {any} locale @param {string} style @param {number} offset @param {string} abbreviation */
function zoneName(locale, style, offset, abbreviation) {
  const minutes = Math.round(Math.abs(offset) / 60_000);
  const known = !style.endsWith("Offset") && locale.zones[`${abbreviation}${offset / 60_000}`]?.[style.startsWith("long") ? 1 : 0];
  if (known || offset === 0) return known || locale.gmt[0];
  const digits = [Math.floor(minutes / 60), minutes % 60].map((number) => String(number).padStart(2, "0")).join(":");
  return locale.gmt[0] + (offset < 0 ? locale.gmt[1] : "+") + (style.startsWith("long") ? digits : digits.replace(/^0|:00$/g, ""));
}

class DateTimeFormat {
  #locale;
  #options;
  #pattern;
  /** @type {string} */
  #zone;

  /** @param {unknown} [locales] @param {Record<string, any>} [options] @param {"date" | "time" | "both" | "any"} [defaults] the fields to show if the options select none */
  constructor(locales, options = {}, defaults = "any") {
    options = { ...options };
    const hasDate = options.weekday || options.year || options.month || options.day;
    const hasTime = options.hour || options.minute || options.second;
    if (!options.dateStyle && !options.timeStyle && !(defaults === "date" ? hasDate : defaults === "time" ? hasTime : hasDate || hasTime)) {
      if (defaults !== "time") Object.assign(options, { year: "numeric", month: "numeric", day: "numeric" });
      if (defaults === "time" || defaults === "both") Object.assign(options, { hour: "numeric", minute: "numeric", second: "numeric" });
    }
    for (const name of ["era", "dayPeriod", "calendar", "numberingSystem"]) {
      if (options[name] && !/^(gregory|latn)$/.test(options[name])) warn(`the option ${name} is not available for dates`);
    }
    this.#locale = select(locales);
    this.#zone = options.timeZone === undefined ? localZone() : String(options.timeZone).replace(/^(utc|gmt)$/i, "UTC");
    // Names are not case-sensitive, but their files are.
    if (!offsetIn(this.#zone, 0)) this.#zone = this.#zone.toLowerCase().replace(/(?<![a-z])[a-z]/g, (letter) => letter.toUpperCase());
    if (!offsetIn(this.#zone, 0)) throw new RangeError(`unknown time zone "${options.timeZone}": use a name such as Europe/Berlin`);
    const cycle = option(options, "hourCycle", "h11 h12 h23 h24");
    const is12 = Boolean(options.hour12 ?? (cycle ? cycle < "h2" : this.#locale.is12));
    option(options, "timeZoneName", "short long shortOffset longOffset shortGeneric longGeneric");
    this.#pattern = patternOf(this.#locale, options, is12);
    this.#options = { ...options, ...((options.hour || options.timeStyle) && { hourCycle: is12 ? "h12" : "h23", hour12: is12 }) };
    this.format = this.format.bind(this);
  }

  /** @param {unknown} [date] */
  formatToParts(date = Date.now()) {
    const time = new Date(Number(date)).getTime();
    if (Number.isNaN(time)) throw new RangeError("Invalid time value");
    const [offset, abbreviation] = offsetIn(this.#zone, time) ?? [0, ""];
    const wall = new Date(time + offset);
    const hours = wall.getUTCHours();
    /** @type {Record<string, number>} */
    const numbers = { y: wall.getUTCFullYear(), M: wall.getUTCMonth() + 1, d: wall.getUTCDate(), H: hours, h: hours % 12 || 12, m: wall.getUTCMinutes(), s: wall.getUTCSeconds() };
    /** @type {Record<string, number>} */
    const positions = { E: wall.getUTCDay(), M: wall.getUTCMonth(), a: Number(hours >= 12) };
    const { timeZoneName, timeStyle, fractionalSecondDigits } = this.#options;
    return expand(this.#pattern, (field) => {
      const [letter, type] = [field[0], TYPES[field[0]] ?? "fractionalSecond"];
      if (letter === "S") return [{ type, value: wall.toISOString().slice(-4, -1).slice(0, fractionalSecondDigits) }];
      if (letter === "z") return [{ type, value: zoneName(this.#locale, timeZoneName ?? (timeStyle === "full" ? "long" : "short"), offset, abbreviation) }];
      if (field[1] === "#") return [{ type, value: this.#locale.names[field.slice(2)][positions[letter]] }];
      return [{ type, value: field.length === 2 ? String(numbers[letter]).padStart(2, "0").slice(-2) : String(numbers[letter]) }];
    });
  }

  /** @param {unknown} [date] */
  format(date) {
    return this.formatToParts(date).map(({ value }) => value).join("");
  }

  resolvedOptions() {
    return { locale: this.#locale.tag, calendar: "gregory", numberingSystem: "latn", ...this.#options, timeZone: this.#zone };
  }
}

module.exports = { DateTimeFormat };
