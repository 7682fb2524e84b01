// The dialog that lists running and recent jobs.

import { h, list, say, set } from "./dom.js";
import { may, send } from "./api.js";
import { DEFAULT_NAMESPACE, called } from "./format.js";
import { allClasses, classOf } from "./lessons/classes.js";
import { inCurrentClass } from "./lessons/scope.js";
import { on } from "./live.js";
import { part, poll, seconds, sleep } from "./race-common.js";
import { t } from "./texts.js";

/** @import { Job, Program } from "./race-common.js" */

/** @type {Record<string, string[]>} */
const STATES = {
  running: [t("race.running"), "busy"],
  finished: [t("race.finished"), "good"],
  cancelled: [t("race.cancelled"), "rest"],
  failed: [t("race.failed"), "bad"],
};

const dialog = /** @type {HTMLDialogElement} */ (part("job-list"));
/** @type {(Program & { pupil: unknown })[]} */
let functions = [];
on("functions", (/** @type {typeof functions} */ all) => { functions = all; });

/** @param {Job} job */
export function titleOf({ function: name, namespace }) {
  const pupil = functions.find((fn) => fn.namespace === namespace)?.pupil;
  return pupil || namespace === DEFAULT_NAMESPACE ? called({ name, pupil }) : `${name}.${namespace}`;
}

/** Whether a job is a pupil's. Until the classes are known, any job outside the default namespace may be. @param {Job} job */
const mayBePupils = ({ namespace }) => (allClasses() ? Boolean(classOf(namespace)) : namespace !== DEFAULT_NAMESPACE);

/** @param {Job} job */
export const stateOf = (job) => STATES[job.state] ?? STATES.failed;

/** @param {Job} job */
export function progressOf({ done, total, failed }) {
  const progress = total === null ? t("race.item_count", { count: done }) : t("race.progress", { done, total });
  return failed ? t("race.with_failures", { progress, failed }) : progress;
}

/**
 * @param {Job} job
 * @param {(job: Job) => void} show
 */
function row(job, show) {
  const [title, state, progress] = [h("b", { id: `job-${job.id}` }), h("span"), h("span", { class: "faint" })];
  const button = (/** @type {string} */ action, /** @type {string} */ label, /** @type {() => void} */ onclick) =>
    h("button", { type: "button", "data-action": action, "aria-describedby": title.id, onclick }, label);
  const cancel = button("cancel", t("race.cancel"), async () => {
    say(part("jobs-problem"), await send("DELETE", `/api/v1/jobs/${job.id}`).then(() => "", (error) => error.message));
  });
  const view = button("show", t("race.show"), () => {
    dialog.close();
    show(job);
  });
  return {
    element: h("li", { class: "line" }, title, progress, state, cancel, view),
    /** @param {Job} now */
    update(now) {
      // The teacher's list is projected, so the outcome of a pupil's job stays hidden until they choose to show it.
      const isHidden = may("teach") && mayBePupils(now);
      const [words, kind] = isHidden && now.state !== "running" ? [t("race.ended"), "rest"] : stateOf(now);
      say(title, titleOf(now));
      set(say(state, words), "class", `status ${kind}`);
      say(progress, isHidden ? "" : `${progressOf(now)} · ${seconds(now.ms)}`);
      cancel.hidden = now.state !== "running";
    },
  };
}

/** @param {(job: Job) => void} show Called when someone wants to see a job. */
export function offerJobs(show) {
  const showRows = list(part("jobs"), (/** @type {Job} */ job) => job.id, (/** @type {Job} */ job) => row(job, show));
  let openings = 0;
  async function open() {
    const opening = ++openings;
    dialog.showModal();
    while (dialog.open && opening === openings) {
      /** @type {Job[] | null} */
      const all = await poll("/api/v1/jobs");
      // A job without items only starts workers.
      const jobs = all?.filter((job) => job.total !== 0 && inCurrentClass(job.namespace, mayBePupils(job)));
      if (jobs) showRows(jobs);
      part("no-jobs").hidden = jobs?.length !== 0;
      await sleep(1000);
    }
  }
  part("open-jobs").addEventListener("click", open);
  if (location.hash === "#jobs") open();
}
