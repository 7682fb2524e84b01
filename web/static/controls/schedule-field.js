// The field for a schedule: a menu of common plans, and the inputs that the chosen plan needs.

import { h } from "../dom.js";
import { parseDuration } from "./duration.js";
import { choice, duration, grouped, labelled, row, text } from "./fields.js";
import { dayName, format, parse } from "./schedule.js";
import { t } from "../texts.js";

/** @returns {import("./fields.js").Field} */
export function scheduleField() {
  const kind = choice(t("triggers.repeat"), [
    ["never", t("triggers.never")], ["interval", t("triggers.interval")], ["hourly", t("triggers.hourly")],
    ["daily", t("triggers.daily")], ["weekly", t("triggers.weekly")], ["cron", t("triggers.cron")],
  ]);
  const every = duration(t("triggers.every"), "m");
  const minute = text(t("triggers.minute"), { inputmode: "numeric" });
  const time = h("input", { type: "time" });
  const timeField = labelled(t("triggers.time"), time);
  const boxes = [1, 2, 3, 4, 5, 6, 7].map((day) => h("input", { type: "checkbox", value: day, "aria-label": dayName(day, "long") }));
  const days = h("fieldset", { class: "weekdays" }, h("legend", null, t("triggers.days")),
    boxes.map((box) => h("label", null, box, dayName(Number(box.value), "short"))));
  const cron = text(t("triggers.expression"), { placeholder: "30 7 * * MON-FRI", hint: t("triggers.expression_hint") });
  /** @type {[HTMLElement, string, string[]][]} */
  const inputs = [
    [every.element, "every", ["interval"]], [minute.element, "minute", ["hourly"]], [timeField.element, "time", ["daily", "weekly"]],
    [days, "days", ["weekly"]], [cron.element, "cron", ["cron"]],
  ];
  for (const [element, name] of inputs) element.dataset.part = name;

  const plan = () => ({
    kind: kind.get(), every: every.get(), minute: minute.get(), time: time.value, cron: cron.get(),
    days: boxes.filter((box) => box.checked).map((box) => Number(box.value)),
  });
  /** The stored schedule, and the text that its plan produces. The two can differ in spelling. */
  let [stored, formatted] = ["", ""];
  const get = () => (kind.get() !== "cron" && format(plan()) === formatted ? stored : format(plan()));
  let shownKind = "never";

  function arrange() {
    shownKind = kind.get();
    for (const [element, , kinds] of inputs) element.hidden = !kinds.includes(shownKind);
  }

  kind.element.addEventListener("change", () => {
    // The expression starts as the plan that was shown.
    if (kind.get() === "cron") cron.set(format({ ...plan(), kind: shownKind }) || cron.get());
    arrange();
  });
  arrange();

  return {
    ...grouped(t("triggers.schedule"), row(kind, every, minute, timeField), days, cron.element),
    get,
    set(value) {
      const found = parse(value);
      kind.set(found.kind);
      every.set(found.every ?? "5m");
      minute.set(found.minute ?? "0");
      time.value = found.time ?? "08:00";
      for (const box of boxes) box.checked = (found.days ?? [1, 2, 3, 4, 5]).includes(Number(box.value));
      cron.set(value);
      [stored, formatted] = [value.trim(), format(plan())];
      arrange();
    },
    check() {
      const now = plan();
      const isTooShort = every.check?.() || !((parseDuration(now.every)?.amount ?? 0) >= 1);
      if (now.kind === "interval" && isTooShort) return t("triggers.needs_interval");
      if (now.kind === "hourly" && !/^[0-5]?\d$/.test(now.minute)) return t("triggers.needs_minute");
      if (["daily", "weekly"].includes(now.kind) && !now.time) return t("triggers.needs_time");
      if (now.kind === "weekly" && !now.days.length) return t("triggers.needs_day");
      return now.kind === "cron" && !now.cron ? t("triggers.needs_expression") : "";
    },
  };
}
