// Time zones. The engine reads `TZ` only at the start, so `Date` is adapted if a function assigns `process.env.TZ`.
const host = require("../node/host.js");

const NativeDate = Date;
const DAY = 86_400_000;
let local = host.environment.find(([name]) => name === "TZ")?.[1] || "UTC";
let isAdapted = false;

/** Returns a zone's offset in milliseconds and its abbreviation, if it exists. @param {string} zone @param {number} time @returns {[number, string] | undefined} */
function offsetIn(zone, time) {
  const [, sign, hours, minutes = 0] = zone.match(/^([+-])(\d\d):?(\d\d)?$/) ?? [];
  if (sign) return [Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000, ""];
  const found = host.zoneOffset(zone, Math.floor(time / 1000) || 0);
  return found && [found[0] * 1000, found[1]];
}

const localZone = () => (offsetIn(local, 0) ? local : "UTC");
const offsetAt = (/** @type {number} */ time) => offsetIn(local, time)?.[0] ?? 0;

/** Converts a local time to UTC. A skipped or repeated time uses the offset from before the change. @param {number} wall */
function fromLocal(wall) {
  const [before, after] = [offsetAt(wall - DAY), offsetAt(wall + DAY)];
  return wall - (offsetAt(wall - before) !== before && offsetAt(wall - after) === after ? after : before);
}

/** @param {unknown} text */
function parse(text) {
  const isAbsolute = /^\d{4}(-\d\d){0,2}$|\dZ$|\b(GMT|UTC?|[ECMP][SD]T)\b|:[\d.]+\s*[+-]\d/i.test(String(text));
  return isAbsolute ? NativeDate.parse(String(text)) : fromLocal(NativeDate.parse(`${text}${/\dT\d/.test(String(text)) ? "Z" : " UTC"}`));
}

function adaptDate() {
  /** @type {any} */
  const prototype = NativeDate.prototype;
  const shifted = (/** @type {Date} */ date) => /** @type {any} */ (new NativeDate(date.getTime() + offsetAt(date.getTime())));
  /** @param {string} name @param {(date: Date, values: unknown[]) => unknown} work */
  const define = (name, work) => {
    prototype[name] = function (/** @type {unknown[]} */ ...values) {
      return work(this, values);
    };
  };
  for (const field of ["FullYear", "Month", "Date", "Day", "Hours", "Minutes", "Seconds"]) {
    define(`get${field}`, (date) => shifted(date)[`getUTC${field}`]());
    if (field !== "Day") define(`set${field}`, (date, values) => date.setTime(fromLocal(shifted(date)[`setUTC${field}`](...values))));
  }
  define("getTimezoneOffset", (date) => (date.getTime() - shifted(date).getTime()) / 60_000);
  for (const [name, layout] of [["toDateString", "$1 $3 $2 $4"], ["toTimeString", "$5 GMT±"], ["toString", "$1 $3 $2 $4 $5 GMT±"]]) {
    define(name, (date) => {
      const offset = offsetAt(date.getTime());
      const digits = new NativeDate(Math.abs(offset)).toISOString().slice(11, 16).replace(":", "");
      return shifted(date).toUTCString().replace(/(\w+), (\d+) (\w+) (\S+) (\S+) GMT/, layout).replace("±", (offset < 0 ? "-" : "+") + digits);
    });
  }
  globalThis.Date = new Proxy(NativeDate, {
    apply: () => String(new NativeDate()),
    get: (target, name) => (name === "parse" ? parse : Reflect.get(target, name)),
    construct(target, values, type) {
      const time = values.length > 1 ? [fromLocal(Reflect.apply(target.UTC, null, values))] : typeof values[0] === "string" ? [parse(values[0])] : values;
      return Reflect.construct(target, time, type);
    },
  });
}

/** Makes a zone the local one. @param {string} zone */
function setLocalZone(zone) {
  local = zone || "UTC";
  if (localZone() !== local) require("./locale.js").warn(`unknown time zone "${zone}" in TZ, using UTC instead: use a name such as Europe/Berlin`);
  if (!isAdapted) adaptDate();
  isAdapted = true;
}

module.exports = { offsetIn, localZone, setLocalZone };
