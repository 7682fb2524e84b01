// What Bramble refuses, ignores or changes in a Compose file, by line.

import { h, say, withCode } from "../dom.js";
import { t } from "../texts.js";
import { byId, draw } from "./view.js";

/** @typedef {{ file?: string, line: number | null, key: string, verdict: string, text: string, text_i18n?: { id: string } }} Finding */

/** The label and style of each verdict, with the most serious first. @type {Record<string, [string, string]>} */
const VERDICTS = {
  refused: [t("apps.refused"), "bad"],
  missing: [t("apps.missing"), "warn"],
  ignored: [t("apps.ignored"), "rest"],
  changed: [t("apps.changed"), "busy"],
};

/** @param {number} line @param {string} [file] The name of an override file. */
function selectLine(line, file) {
  const text = [...byId("overrides").querySelectorAll("textarea")].find((field) => field.dataset.file === file) ?? byId("compose");
  const lines = text.value.split("\n");
  const end = lines.slice(0, line).join("\n").length;
  text.focus();
  text.setSelectionRange(end - (lines[line - 1] ?? "").length, end);
  text.scrollTop = (text.scrollHeight * line) / lines.length - text.clientHeight / 2;
}

/** @param {Finding} finding */
function row({ file, line, key, verdict, text }) {
  const [label, style] = VERDICTS[verdict];
  return h("li", null, h("div", { class: "who" },
    h("span", { class: "name" }, h("span", { class: `status ${style}` }, label),
      line && h("button", { type: "button", class: "quiet", onclick: () => selectLine(line, file) }, file ? t("apps.line_of", { line: String(line), file }) : t("apps.line", { line: String(line) })),
      h("code", { class: "faint" }, key)),
    h("span", null, withCode(text.charAt(0).toUpperCase() + text.slice(1)))));
}

/**
 * Shows the result of a check, or nothing if there is no Compose file yet.
 * @param {{ accepted: boolean, findings: Finding[], builds: object, differences?: { text: string }[] }} [check]
 */
export function showFindings(check) {
  const findings = check?.findings ?? [];
  const order = Object.keys(VERDICTS);
  // Unset variables have their own fields.
  const listed = findings.filter((finding) => finding.text_i18n?.id !== "compose.variable-missing");
  draw(byId("findings"), listed.sort((one, other) => order.indexOf(one.verdict) - order.indexOf(other.verdict)), row);
  const obstacle = findings.some(({ verdict }) => verdict === "refused") ? t("apps.check_refused") : t("apps.check_missing");
  const verdict = check?.accepted ? t("apps.check_accepted") : obstacle;
  say(byId("verdict"), check ? verdict : "");
  const differences = check?.differences ?? [];
  byId("differences").hidden = !differences.length;
  draw(byId("differences").lastElementChild, differences, ({ text }) => h("li", null, h("span", null, withCode(text))));
  byId("builds").hidden = !Object.keys(check?.builds ?? {}).length;
}
