// The dialog in which the teacher reads a pupil's answer, accepts it or takes that back, and leaves a comment.

import { Refusal, get, send } from "../api.js";
import { h, notify, say, set } from "../dom.js";
import { attempt, sends } from "../form.js";
import { t } from "../texts.js";
import { part } from "./parts.js";
import { describe, isAccepted } from "./progress.js";
import { addressOf } from "./pupil-dialog.js";

/** @typedef {import("./progress.js").Work} Work */
/** @typedef {{ fn: Work, version: number, files: Record<string, string> }} Answer */

const dialog = /** @type {HTMLDialogElement} */ (part("review"));
const accepted = /** @type {HTMLInputElement} */ (part("review-accepted"));
const comment = /** @type {HTMLTextAreaElement} */ (part("review-comment"));

/** The answer in the dialog. @type {Answer | undefined} */
let shown;
/** Counts how often the dialog has been asked for or dismissed, so that a late response does not open it. */
let turns = 0;

/** @param {Work} fn */
const pathOf = ({ namespace, name }) => `/api/v1/functions/${namespace}/${name}`;

/**
 * Fetches the code together with its review, because the grid may be a moment behind.
 * @param {Work} fn
 * @returns {Promise<Answer>}
 */
async function fetchAnswer(fn) {
  const [{ version, files }, progress] = await Promise.all([
    get(`${pathOf(fn)}/source`),
    get(`${pathOf(fn)}/progress`),
  ]);
  return { fn: { ...fn, accepted: undefined, comment: undefined, ...progress }, version, files };
}

/** @param {Answer} answer */
function show(answer) {
  shown = answer;
  const { fn, files } = answer;
  const isHandler = (/** @type {string} */ file) => Number(file.startsWith("handler."));
  const names = Object.keys(files).sort((a, b) => isHandler(b) - isHandler(a));
  part("review-code").replaceChildren(...names.flatMap((name) => [h("h3", null, name), h("pre", null, files[name])]));
  say(part("review-result"), `${describe(fn)} ·`);
  set(part("review-editor"), "href", addressOf(fn));
  accepted.checked = isAccepted(fn);
  part("review-take-back").hidden = !fn.accepted?.outdated;
}

/**
 * Saves what the teacher has changed. If the pupil has saved newer code meanwhile, the dialog shows that instead.
 * @param {boolean} isTakingBack Whether to remove the acceptance of an earlier version.
 */
async function save(isTakingBack) {
  if (!shown) return;
  const { fn, version } = shown;
  const verdict = accepted.checked === isAccepted(fn) ? undefined : accepted.checked;
  const change = {
    accepted: isTakingBack ? false : verdict,
    comment: comment.value === (fn.comment ?? "") ? undefined : comment.value,
  };
  const turn = turns;
  try {
    await send("PATCH", `${pathOf(fn)}/review`, { ...change, version });
  } catch (error) {
    const newer = error instanceof Refusal && error.status === 409 && (await fetchAnswer(fn));
    if (newer && turn === turns) show(newer);
    throw error;
  }
  if (turn === turns) closeReview();
  notify(t("lessons.review_saved"));
}

/** The button that submitted the form. @type {HTMLElement | null} */
let pressed = null;
part("review-form").addEventListener("submit", ({ submitter }) => (pressed = submitter));
sends(part("review-form"), () => save(pressed === part("review-take-back")));

/**
 * @param {Work} fn
 * @param {string} title
 */
export const openReview = (fn, title) =>
  attempt(async () => {
    const turn = ++turns;
    const answer = await fetchAnswer(fn);
    if (turn !== turns) return;
    show(answer);
    say(part("review-title"), title);
    say(dialog.querySelector(".problem"), "");
    comment.value = answer.fn.comment ?? "";
    dialog.showModal();
  });

/** Closes the dialog, and removes the pupil's work from the page. */
export function closeReview() {
  turns += 1;
  shown = undefined;
  dialog.close();
  comment.value = "";
  for (const id of ["review-title", "review-result", "review-code"]) say(part(id), "");
}
