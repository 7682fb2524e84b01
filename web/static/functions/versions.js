// The list of a function's versions, with a button to go back to each.

import { Refusal, get, json, may, send } from "../api.js";
import { $, h, list, notify, say, set } from "../dom.js";
import { pupilName } from "../lessons/pupils.js";
import { sure } from "../sure.js";
import { LANGUAGE, t } from "../texts.js";
import { showNotes } from "./notes.js";

/**
 * @typedef {{ number: number, at: string, by?: string, restores?: number,
 *   result: "pending" | "blocked" | "passed" | "failed", changes: { text: string }[] }} Version
 */
/** @typedef {Version & { isServing: boolean, isLatest: boolean, isOldest: boolean }} Row */

/** A trial can end without changing the function's summary, so the list asks again while it is shown. */
const REFRESH_MS = 3000;

/**
 * Returns the text and the class of a version's badge.
 * @param {Row} row
 * @returns {[string, string]}
 */
function badge({ result, isServing, isLatest }) {
  if (result === "failed") return [t("versions.failed"), "bad"];
  if (isServing) return [t("versions.serving"), "good"];
  if (result === "blocked") return [t("versions.blocked"), "warn"];
  return isLatest ? [t("versions.on_trial"), "busy"] : ["", "rest"];
}

/** @param {Row} row */
function summary({ changes, restores, isOldest }) {
  const parts = changes.map(({ text }) => text).join(", ");
  const changed = parts ? t("versions.changed", { parts }) : t("versions.unchanged");
  const sentences = [restores && t("versions.restores", { version: String(restores) }), !isOldest && changed];
  return sentences.filter(Boolean).join(" ");
}

/**
 * @param {string} path The function's address in the API.
 * @param {() => unknown} changed Called after a rollback.
 * @returns {import("../on-demand.js").Panel}
 */
export function versionsPanel(path, changed) {
  const problem = /** @type {HTMLElement} */ ($("versions-problem"));
  const controls = /** @type {HTMLFieldSetElement} */ ($("version-controls"));
  /** @type {ReturnType<typeof setInterval> | undefined} */
  let timer;
  let requests = 0;

  /** @param {number} version */
  async function goBack(version) {
    controls.disabled = true;
    say(problem, "");
    try {
      const { notes } = await json(await send("POST", `${path}/rollback`, { version }));
      showNotes(notes ?? []);
      notify(t("versions.rolled_back", { version: String(version) }));
      await Promise.all([changed(), refresh()]);
    } catch (error) {
      say(problem, error instanceof Refusal ? error.message : t("frame.no_answer"));
    }
    controls.disabled = false;
    // Disabling the button has taken the focus away.
    $("tab-versions")?.focus();
  }

  /** @param {Row} row */
  function create({ number, at, by }) {
    const version = String(number);
    const [status, changes] = [h("span"), h("p", { class: "note" })];
    const back = h("button", { type: "button", "data-changes": true }, t("versions.go_back", { version }));
    sure(back, t("versions.go_back_sure", { version }), () => goBack(number));
    const author = by && by !== "bramble" ? ` · ${t("activity.by", { user: pupilName(by) ?? by })}` : "";
    const when = h("span", { class: "faint" }, new Date(at).toLocaleString(LANGUAGE), author);
    return {
      element: h("li", null, h("b", null, t("versions.version", { version })), status, when, back, changes),
      /** @param {Row} row */
      update(row) {
        const [text, kind] = badge(row);
        set(say(status, text), "class", `status ${kind}`);
        say(changes, summary(row));
        back.hidden = row.isLatest || !may("change_functions");
      },
    };
  }

  const show = list($("version-list"), (/** @type {Row} */ { number }) => number, create);

  async function refresh() {
    requests += 1;
    const request = requests;
    /** @type {{ versions: Version[], serving: number } | undefined} */
    const found = await get(`${path}/versions`).catch(() => undefined);
    if (!found || request !== requests) return;
    const { versions, serving } = found;
    show(
      versions.map((version, index) => ({
        ...version,
        isServing: version.number === serving,
        isLatest: index === 0,
        isOldest: index === versions.length - 1,
      })),
    );
  }

  return {
    start() {
      refresh();
      timer = setInterval(() => document.hidden || refresh(), REFRESH_MS);
    },
    stop: () => clearInterval(timer),
  };
}
