// Tells the user of the editor that the saved code cannot start, and which version serves instead.

import { send } from "./api.js";
import { sayWithCode } from "./dom.js";
import { on } from "./live.js";
import { translateFields } from "./messages.js";
import { t } from "./texts.js";

/** @typedef {{ text: string }} Reason */
/** @typedef {{ latest: number, serving: number, result: string, cause?: Reason, note?: Reason }} Trial */
/** @typedef {{ name: string, namespace: string, status: string, sentence: string, falls_back?: boolean }} Summary */
/** @typedef {{ place: import("./failure.js").Place, words: string }} Mistake */

const POLL_MS = 500;
const MAX_POLLS = 60;

/**
 * Shows the notice in `element` for as long as it applies.
 * @param {HTMLElement} element
 * @param {{ name: string, namespace: string }} fn Has no name until the function exists.
 * @param {boolean} isPupil
 */
export function trialNotice(element, fn, isPupil) {
  const path = () => `/api/v1/functions/${encodeURIComponent(fn.namespace)}/${encodeURIComponent(fn.name)}`;
  /** Counts the saves, so that a response about earlier code is ignored. */
  let saves = 0;

  /** @param {Trial} [trial] */
  function show(trial) {
    // Pupils see the marked line, and get the cause when they select Run.
    const text = isPupil
      ? trial?.note && trial.serving !== trial.latest && t("pupil_editor.falls_back")
      : trial?.note?.text;
    sayWithCode(element, text || "");
    element.hidden = !text;
  }

  /**
   * Waits for the result of the trial, and shows it.
   * @param {number} polls
   * @returns {Promise<Mistake | undefined>}
   */
  async function follow(polls) {
    const started = saves;
    for (let left = polls; left > 0 && started === saves; left -= 1) {
      /** @type {{ trial?: Trial }} */
      const { trial } = await send("GET", path())
        .then((response) => response.json())
        .catch(() => ({}));
      const [, file, line] = /([\w./-]+), line (\d+): /.exec(trial?.cause?.text ?? "") ?? [];
      await translateFields(trial);
      if (!trial || started !== saves) break;
      show(trial);
      if (file)
        return {
          place: { file, line: Number(line) },
          words: trial.cause?.text.replace(new RegExp(`^.*? ${line}: `), "") ?? "",
        };
      if (trial.result !== "pending") break;
      await new Promise((resolve) => {
        setTimeout(resolve, POLL_MS);
      });
    }
    return undefined;
  }

  let heard = "";
  on("functions", (/** @type {Summary[]} */ functions) => {
    const now = functions.find(({ name, namespace }) => name === fn.name && namespace === fn.namespace);
    const trouble = now && (now.falls_back || now.status === "failing") ? `${now.falls_back} ${now.sentence}` : "";
    if (trouble === heard) return;
    heard = trouble;
    if (trouble) follow(1);
    else show();
  });

  return {
    /** Replaces a notice that was about the code before this save. */
    saved() {
      saves += 1;
      if (!element.hidden) follow(MAX_POLLS);
    },
    /** Has the saved code loaded without running it, even if the function sleeps. Returns the line at which that failed, if any. */
    tryOut: () =>
      send("POST", `${path()}/trial`).then(
        () => follow(MAX_POLLS),
        () => undefined,
      ),
  };
}
