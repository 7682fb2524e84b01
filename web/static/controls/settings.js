// The controls on a function's Settings tab.

import { $ } from "../dom.js";
import { attempt } from "../form.js";
import { protectionForm } from "../protection/form.js";
import { callsForm } from "./calls.js";
import { devicesForm } from "./devices.js";
import { networkForm } from "./network.js";
import { scalingForm } from "./scaling.js";
import { t } from "../texts.js";

/** @param {{ namespace: string, save: import("./form.js").Save }} options */
export function settingsPanel({ namespace, save }) {
  const form = (/** @type {string} */ name) => /** @type {HTMLElement} */ ($(`${name}-form`));
  const network = networkForm(form("network"), save, namespace);
  const devices = devicesForm(form("devices"), save);
  const protection = protectionForm(form("protection"), save, namespace);
  const forms = [scalingForm(form("scaling"), save), callsForm(form("calls"), save), protection, network, devices];
  return {
    /** @param {import("./form.js").Settings} fn @param {boolean} isPupil */
    follow(fn, isPupil) {
      for (const one of forms) one.follow(fn);
      if (isPupil) devices.lock(t("controls.teacher_only"));
    },
    start: () => attempt(() => Promise.all([network.showLimits(), protection.showNamespace()])),
    stop() {},
  };
}
