// The self-test of one Pi: runs it, asks whether the light blinked, and shows the results. Loaded on first use.

import { json, send } from "./api.js";
import { h, say } from "./dom.js";
import { download } from "./download.js";
import { t } from "./texts.js";

/** @typedef {{ part: string, verdict: string, measured: string, fix?: string }} Check */
/** @typedef {{ checks: Check[], light_unconfirmed: boolean }} Report */

/** @type {Record<string, string>} */
const PARTS = {
  board: t("doctor.board"),
  power: t("doctor.power"),
  card: t("doctor.card"),
  network: t("doctor.network"),
  clock: t("doctor.clock"),
  docker: t("doctor.docker"),
  memory_limits: t("doctor.memory_limits"),
  light: t("doctor.light"),
  watchdog: t("doctor.watchdog"),
};

/** The label and style of each verdict. @type {Record<string, [string, string]>} */
const VERDICTS = {
  passed: [t("doctor.passed"), "good"],
  warning: [t("doctor.warning"), "warn"],
  failed: [t("doctor.failed"), "bad"],
  not_applicable: [t("doctor.not_applicable"), "rest"],
};

/** @param {Check} check */
function row({ part, verdict, measured, fix }) {
  const [label, style] = VERDICTS[verdict] ?? VERDICTS.warning;
  return h("li", { "data-part": part },
    h("p", null, h("b", null, PARTS[part] ?? part), " ", h("span", { class: `status ${style}` }, label)),
    h("p", null, measured),
    fix ? h("p", null, t("doctor.fix", { fix })) : null);
}

/**
 * Runs the self-test of the Pi called `name`, and shows its progress and results in `place`. Never rejects.
 * @param {string} name
 * @param {HTMLElement} place
 */
export async function check(name, place) {
  const path = `/api/v1/nodes/${encodeURIComponent(name)}/self-test`;
  const status = h("p", { role: "status", tabindex: -1 });
  const problem = h("p", { class: "problem", role: "alert" });
  const results = h("div", null);
  place.replaceChildren(status, problem, results);

  /** @param {Report} report */
  function show({ checks, light_unconfirmed: unconfirmed }) {
    const count = (/** @type {string} */ verdict) => checks.filter((it) => it.verdict === verdict).length;
    say(status, t("doctor.finished", { passed: count("passed"), warnings: count("warning"), failed: count("failed") }));
    const question = h("p", { class: "line question" }, h("b", null, t("doctor.light_question", { name })),
      h("button", { type: "button", value: "yes", onclick: () => answer(true) }, t("doctor.yes")),
      h("button", { type: "button", value: "no", onclick: () => answer(false) }, t("doctor.no")));
    const file = `bramble-self-test-${name}`;
    results.replaceChildren(
      ...(unconfirmed ? [question] : []),
      h("ul", { class: "rows" }, checks.map(row)),
      h("p", { class: "line" },
        h("a", { class: "button", href: `${path}/text`, download: `${file}.txt`, onclick: download }, t("doctor.download")),
        h("a", { href: path, download: `${file}.json`, onclick: download }, t("doctor.download_json"))),
      h("p", { class: "faint" }, t("doctor.shareable")));
  }

  /**
   * Shows the report that a request returns, or else its error. Returns whether it succeeded.
   * @param {Promise<Response>} request
   */
  async function receive(request) {
    say(problem, "");
    try {
      show(await json(await request));
      return true;
    } catch (error) {
      say(problem, /** @type {Error} */ (error).message);
      return false;
    }
  }

  /** @param {boolean} blinked */
  async function answer(blinked) {
    // The focused button disappears with the question.
    if (await receive(send("PUT", `${path}/light`, { blinked }))) status.focus();
  }

  say(status, t("doctor.running", { name }));
  if (!await receive(send("POST", path, undefined))) say(status, "");
}
