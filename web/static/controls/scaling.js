// The controls for the number of replicas, autoscaling and sleep.

import { choice, collapsed, duration, number, row, toggle } from "./fields.js";
import { label, settingsForm } from "./form.js";
import { t } from "../texts.js";

/** @param {string} name @param {import("./fields.js").Field} field */
const scale = (name, field) => label(`com.openfaas.scale.${name}`, field);

/** @param {HTMLElement} form @param {import("./form.js").Save} save */
export function scalingForm(form, save) {
  const min = scale("min", number(t("spec.min_replicas"), "1"));
  const max = scale("max", number(t("spec.max_replicas"), "20"));
  const automatic = scale("factor", toggle(t("controls.autoscale"), { on: "", off: "0", isOn: (value) => !value || Number(value) !== 0 }));
  const measure = scale("type", choice(t("controls.measure"), [
    ["", t("controls.measure_default")], ["capacity", t("controls.measure_capacity")], ["rps", t("controls.measure_rps")],
    ["cpu", t("controls.measure_cpu")], ["queue", t("controls.measure_queue")],
  ]));
  const target = scale("target", number(t("controls.target"), "50"));
  const sleep = scale("zero", choice(t("controls.sleep"), [
    ["", t("controls.sleep_default")], ["true", t("controls.sleep_yes")], ["false", t("controls.sleep_no")],
  ], t("controls.sleep_hint")));
  const idle = scale("zero-duration", duration(t("controls.idle"), "15m", t("controls.idle_hint")));
  const proportion = scale("target-proportion", number(t("controls.proportion"), "0.9", t("controls.proportion_hint")));
  const delay = scale("down.window", duration(t("controls.scale_down"), "30s", t("controls.scale_down_hint")));

  // The server accepts these values, but would ignore them.
  min.check = () => (Number(max.get()) > 0 && Number(min.get()) > Number(max.get()) ? t("controls.min_above_max") : "");
  max.check = min.check;
  for (const control of [target, proportion]) control.check = () => (control.get() && Number(control.get()) === 0 ? t("controls.not_positive") : "");

  return settingsForm(form, {
    controls: [min, max, automatic, measure, target, sleep, idle, proportion, delay],
    content: [row(min, max), automatic.element, row(measure, target), row(sleep, idle), collapsed(t("controls.advanced"), row(delay, proportion))],
    save,
    update() {
      const isFixed = automatic.get() === "0";
      for (const control of [measure, delay]) control.element.hidden = isFixed;
      for (const control of [target, proportion]) control.element.hidden = isFixed || !measure.get();
      idle.element.hidden = sleep.get() === "false" || (!sleep.get() && !idle.get() && !idle.element.matches(":focus-within"));
    },
  });
}
