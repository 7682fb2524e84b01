// Shows the teacher's acceptance and comment above a task's instructions.

import { get } from "../api.js";
import { h, say } from "../dom.js";
import { t } from "../texts.js";
import { apiOf, part } from "./page.js";

/** No event reports a review, because classmates would receive it too. A pupil's page asks at this interval. */
const REFRESH_MS = 10_000;

/**
 * Adds the review to the task's pane. Returns a function that fetches it again.
 * @param {import("./page.js").Fn} fn
 * @param {HTMLElement} pane
 * @param {boolean} isOwn Whether the page is the pupil's own.
 */
export function showReview(fn, pane, isOwn) {
  const acceptance = h("p", { id: "acceptance", class: "reviewed", hidden: true });
  const words = h("bdi");
  const comment = h(
    "p",
    { id: "teacher-comment", class: "reviewed", hidden: true },
    h("b", null, t("classroom.comment")),
    " ",
    words,
  );
  const anyway = h(
    "p",
    { id: "accepted-anyway", class: "reviewed accepted", hidden: true },
    t("classroom.accepted_anyway"),
  );
  let requests = 0;

  async function refresh() {
    if (pane.hidden || document.hidden) return;
    const request = ++requests;
    /** @type {import("../lessons/progress.js").Result | undefined} */
    const progress = await get(`${apiOf(fn)}/progress`).catch(() => undefined);
    if (!progress || request !== requests) return;
    const isAccepted = progress.accepted?.outdated === false;
    const news = isAccepted ? t("classroom.accepted") : t("classroom.accepted_earlier");
    say(acceptance, progress.accepted && news).hidden = !progress.accepted;
    acceptance.classList.toggle("accepted", isAccepted);
    anyway.hidden = !isAccepted;
    say(words, progress.comment);
    comment.hidden = !progress.comment;
  }

  pane.prepend(h("div", { role: "status" }, acceptance, comment));
  // On a narrow screen, the results of the checks cover the pane.
  part("#checks").prepend(anyway);
  for (const event of ["saved", "replaced"]) part("#code").addEventListener(event, refresh);
  document.addEventListener("visibilitychange", refresh);
  if (isOwn) setInterval(refresh, REFRESH_MS);
  return refresh;
}
