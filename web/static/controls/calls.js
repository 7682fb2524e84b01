// The controls for timeouts, concurrency and retries, and the rarely used ones for health checks.

import { h } from "../dom.js";
import { choice, collapsed, duration, number, row, text } from "./fields.js";
import { annotation, label, settingsForm, variable } from "./form.js";
import { t } from "../texts.js";

/** @typedef {import("./form.js").Control} Control */

/**
 * Returns the controls of one health check.
 * @param {"ready" | "health"} kind
 * @returns {Control[]}
 */
function probe(kind) {
  const key = (/** @type {string} */ name) => `com.openfaas.${kind}.http.${name}`;
  return [
    annotation(key("path"), text(t("controls.probe_path"), { placeholder: "/_/health" })),
    { ...annotation(key("initialDelaySeconds"), duration(t("controls.probe_delay"), "0s")), alias: ["annotations", key("initialDelay")] },
    annotation(key("periodSeconds"), duration(t("controls.probe_period"), "2s")),
    annotation(key("timeoutSeconds"), duration(t("controls.timeout"), "1s")),
    annotation(key("failureThreshold"), number(t("controls.probe_failures"), "3")),
    ...(kind === "ready" ? [annotation(key("successThreshold"), number(t("controls.probe_successes"), "1"))] : []),
  ];
}

/** @param {string} title @param {string} hint @param {Control[]} controls */
const section = (title, hint, controls) => h("fieldset", { class: "field" }, h("legend", null, title), h("p", { class: "hint" }, hint), row(...controls));

/** @param {HTMLElement} form @param {import("./form.js").Save} save */
export function callsForm(form, save) {
  const retry = (/** @type {string} */ name) => `com.openfaas.retry.${name}`;
  /** @type {Control[]} */
  const limits = [
    variable("exec_timeout", duration(t("controls.timeout"), "s", t("controls.timeout_hint"))),
    { ...label("bramble.max-inflight", number(t("controls.inflight"), t("controls.no_limit"), t("controls.inflight_hint"))), alias: ["envVars", "max_inflight"] },
  ];
  const retries = [
    annotation(retry("attempts"), number(t("controls.attempts"), "10")),
    annotation(retry("codes"), text(t("controls.codes"), { placeholder: "408, 429, 500, 502, 503, 504" })),
    annotation(retry("min_wait"), duration(t("controls.min_wait"), "10s")),
    annotation(retry("max_wait"), duration(t("controls.max_wait"), "2m")),
  ];
  const [readiness, liveness] = [probe("ready"), probe("health")];
  const healthCheck = annotation("bramble.healthcheck", choice(t("controls.health_check"), [
    ["", t("controls.health_check_default")], ["true", t("controls.health_check_on")], ["false", t("controls.health_check_off")],
  ], t("controls.health_check_hint")));
  const rare = [
    variable("read_timeout", duration(t("controls.read_timeout"), "30s")),
    variable("write_timeout", duration(t("controls.write_timeout"), "30s")),
    annotation("com.openfaas.uid", number(t("controls.user"), "", t("controls.user_hint"))),
    label("com.openfaas.ui.ext", text(t("controls.extension"), { hint: t("controls.extension_hint") })),
  ];
  return settingsForm(form, {
    controls: [...limits, ...retries, ...readiness, ...liveness, healthCheck, ...rare],
    content: [
      row(...limits),
      section(t("controls.retries"), t("controls.retries_hint"), retries),
      collapsed(t("controls.advanced"), row(...rare),
        section(t("controls.readiness"), t("controls.readiness_hint"), readiness),
        section(t("controls.liveness"), t("controls.liveness_hint"), [...liveness, healthCheck])),
    ],
    save,
  });
}
