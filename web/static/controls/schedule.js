// Converts between the text of a schedule and the simple plans that the portal offers, and describes schedules and their
// runs in words. The times of the runs always come from the server.

import { parseDuration } from "./duration.js";
import { LANGUAGE, t } from "../texts.js";

/**
 * @typedef {object} Plan
 * @property {string} kind `never`, `interval`, `hourly`, `daily`, `weekly` or `cron`.
 * @property {string} [every] The interval, such as `5m`.
 * @property {string} [minute] The minute past each hour.
 * @property {string} [time] The time of day, such as `08:00`.
 * @property {number[]} [days] The days of the week, from 1 for Monday to 7 for Sunday.
 * @property {string} [cron]
 */

const DAYS = ["MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"];
const NAMED = new Map([["@hourly", "0 * * * *"], ["@daily", "0 0 * * *"], ["@midnight", "0 0 * * *"], ["@weekly", "0 0 * * 0"], ["@monthly", "0 0 1 * *"]]);
const DAY_MS = 86_400_000;

/** @param {string} text @param {number} limit */
const isBelow = (text, limit) => /^\d+$/.test(text) && Number(text) < limit;

/** @param {string} hour @param {string} minute */
const timeOf = (hour, minute) => [hour, minute].map((part) => String(Number(part)).padStart(2, "0")).join(":");

/** Returns the five fields of a cron rule, or an empty list if it has another form. @param {string} rule */
function fieldsOf(rule) {
  const fields = (NAMED.get(rule.toLowerCase()) ?? rule).replaceAll("?", "*").split(/\s+/);
  return fields.length === 5 ? fields : [];
}

/** Returns the days in a field such as `MON-FRI` or `0,6`, or null if it is more complex. @param {string} field */
function daysOf(field) {
  const days = new Set();
  for (const range of field.toUpperCase().split(",")) {
    const ends = range.split("-").map((day) => (isBelow(day, 8) ? Number(day) : DAYS.indexOf(day) + 1 || NaN));
    const [first, last = first] = ends;
    if (ends.length > 2 || !(first <= last)) return null;
    for (let day = first; day <= last; day += 1) days.add(day || 7);
  }
  return [...days].sort();
}

/**
 * Recognises the plan that a schedule expresses. Anything else is a plan of the kind `cron`.
 * @param {string} text
 * @returns {Plan}
 */
export function parse(text) {
  const cron = text.trim();
  if (!cron) return { kind: "never" };
  const [, every] = /^@every\s*([^;]+)$/.exec(cron) ?? [];
  if (every && parseDuration(every)) return { kind: "interval", every };
  const [minute = "", hour, day, month, weekday] = fieldsOf(cron);
  if (day !== "*" || month !== "*") return { kind: "cron", cron };
  if (hour === "*" && weekday === "*") {
    // A step that does not divide the hour gives uneven intervals.
    const step = minute === "*" ? 1 : Number(/^\*\/(\d+)$/.exec(minute)?.[1]);
    if (60 % step === 0) return { kind: "interval", every: `${step}m` };
    if (isBelow(minute, 60)) return { kind: "hourly", minute: String(Number(minute)) };
  } else if (isBelow(minute, 60) && isBelow(hour, 24)) {
    const [time, days] = [timeOf(hour, minute), daysOf(weekday)];
    if (weekday === "*") return { kind: "daily", time };
    if (days) return { kind: "weekly", time, days };
  }
  return { kind: "cron", cron };
}

/**
 * Returns the schedule for a plan. Intervals use `@every`, which works even if the clock is not set.
 * @param {Plan} plan
 */
export function format({ kind, every, minute, time = "", days = [], cron = "" }) {
  const daily = `${time.split(":").reverse().map(Number).join(" ")} * *`;
  if (kind === "interval") return `@every ${every}`;
  if (kind === "hourly") return `${minute} * * * *`;
  if (kind === "daily") return `${daily} *`;
  if (kind === "weekly") return `${daily} ${days.map((day) => DAYS[day - 1]).join(",")}`;
  return kind === "cron" ? cron : "";
}

/** @param {number} day @param {"long" | "short"} weekday */
export const dayName = (day, weekday) => new Date(Date.UTC(2024, 0, day)).toLocaleDateString(LANGUAGE, { weekday, timeZone: "UTC" });

/** @param {string[]} words */
const listed = (words) => new Intl.ListFormat(LANGUAGE).format(words);

/** Describes a rule that runs at fixed times of day, on some days of the week or of the month. @param {string} rule */
function describeTimes(rule) {
  const [minute = "", hours = "", day, month, weekday] = fieldsOf(rule);
  if (month !== "*" || !isBelow(minute, 60) || !hours.split(",").every((hour) => isBelow(hour, 24))) return null;
  const time = listed(hours.split(",").map((hour) => timeOf(hour, minute)));
  if (day !== "*") return weekday === "*" && isBelow(day, 32) ? t("triggers.says_monthly", { day: Number(day), time }) : null;
  const days = daysOf(weekday);
  if (weekday === "*" || days?.length === 7) return t("triggers.says_daily", { time });
  if (days?.join() === "1,2,3,4,5") return t("triggers.says_weekdays", { time });
  return days && t("triggers.says_weekly", { days: listed(days.map((one) => dayName(one, "long"))), time });
}

/** Describes a rule that steps through the minutes of each hour, or the hours of each day. @param {string} rule */
function describeSteps(rule) {
  const [, minutes, hours] = /^(?:\*\/(\d+) \*|0 \*\/(\d+)) \* \* \*$/.exec(fieldsOf(rule).join(" ")) ?? [];
  if (minutes) return t("triggers.says_minute_steps", { step: minutes });
  return hours ? t("triggers.says_hour_steps", { step: hours }) : null;
}

/** @param {string} rule */
function describeRule(rule) {
  const { kind, every = "", minute } = parse(rule);
  if (kind === "hourly") return minute === "0" ? t("triggers.says_on_the_hour") : t("triggers.says_hourly", { count: Number(minute) });
  const { amount: count, unit } = parseDuration(every) ?? {};
  if (unit === "s") return t("triggers.says_seconds", { count });
  if (unit === "m") return t("triggers.says_minutes", { count });
  if (unit === "h") return t("triggers.says_hours", { count });
  return describeTimes(rule) ?? describeSteps(rule) ?? t("triggers.says_custom", { rule });
}

/** Describes a valid schedule, with one sentence for each rule. @param {string} text */
export const describe = (text) => text.split(";").map((rule) => rule.trim()).filter(Boolean).map(describeRule).join(" ");

/** Returns a date whose UTC fields show the bramble's local time, whatever the browser's time zone. @param {string} time */
const wallClock = (time) => new Date(`${time.slice(0, 19)}Z`);

/**
 * Formats a time from the API in the bramble's time zone, such as "Monday, 4 January at 08:00".
 * @param {string} time
 * @param {boolean} [withYear]
 */
export function dateAndTime(time, withYear = false) {
  const date = wallClock(time).toLocaleDateString(LANGUAGE, { weekday: "long", day: "numeric", month: "long", year: withYear ? "numeric" : undefined, timeZone: "UTC" });
  return t("triggers.on_date", { date, time: time.slice(11, 16) });
}

/**
 * Describes when a run happens, such as "Tomorrow at 08:00" and "in 11 hours". `now` is the time on the bramble's clock.
 * @param {string} run
 * @param {string} now
 * @param {boolean} withSeconds
 */
export function describeRun(run, now, withSeconds) {
  const [day, today] = [run, now].map((one) => Math.floor(wallClock(one).getTime() / DAY_MS));
  const time = run.slice(11, withSeconds ? 19 : 16);
  const near = [t("triggers.today", { time }), t("triggers.tomorrow", { time })][day - today];
  const seconds = (Date.parse(run) - Date.parse(now)) / 1000;
  /** @type {[number, number, Intl.RelativeTimeFormatUnit][]} */
  const scales = [[60, 1, "second"], [7200, 60, "minute"], [172_800, 3600, "hour"]];
  const [, length, unit] = scales.find(([limit]) => seconds < limit) ?? [0, 86_400, "day"];
  return {
    when: near ?? dateAndTime(run, run.slice(0, 4) !== now.slice(0, 4)),
    wait: new Intl.RelativeTimeFormat(LANGUAGE).format(unit === "day" ? day - today : Math.round(seconds / length), unit),
  };
}
