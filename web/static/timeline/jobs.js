// Says how a run's jobs were shared among the Pis, such as "100 items on 4 Pis in 3.2 s", and links to their lanes.

import { get } from "../api.js";
import { h } from "../dom.js";
import { LANGUAGE, t } from "../texts.js";

/** @import { Job, Program } from "../race-common.js" */

/** A program that starts more jobs gets lines for the last ones only. */
const MOST_LINES = 3;

/**
 * Returns the jobs that a function has started, newest first. The run's result does not depend on them, so errors are ignored.
 * @param {Program} fn
 */
async function jobsOf({ name, namespace }) {
  /** @type {(Job & { started_by: string })[]} */
  const all = await get("/api/v1/jobs").catch(() => []);
  return all.filter((job) => job.started_by === `${name}.${namespace}`);
}

/** @param {Job} job */
async function line({ id, done, ms }) {
  /** @type {Job | null} */
  const details = await get(`/api/v1/jobs/${id}`).catch(() => null);
  if (!details) return "";
  const pis = new Set(details.spans.filter(({ status }) => status).map(({ node }) => node)).size;
  const time = `${(ms / 1000).toLocaleString(LANGUAGE, { minimumFractionDigits: 1, maximumFractionDigits: ms < 1000 ? 2 : 1 })} s`;
  const values = { items: t("race.item_count", { count: done }), count: pis, time };
  return h("p", { class: "job-summary" }, t("race.summary", values), " ",
    h("a", { href: `/ui/race#${new URLSearchParams({ job: id })}`, target: "_blank" }, t("race.see_lanes")));
}

/**
 * Call this before a run. It returns a function that adds the run's jobs below the heading of its result in `place`.
 * @param {Program} fn
 * @param {HTMLElement} place
 */
export function watchJobs(fn, place) {
  const earlier = jobsOf(fn);
  return async () => {
    const heading = place.querySelector(".console-bar, .result");
    const ended = new Set((await earlier).filter(({ state }) => state !== "running").map(({ id }) => id));
    const jobs = (await jobsOf(fn)).filter(({ id, state, done }) => state === "finished" && done && !ended.has(id));
    const lines = await Promise.all(jobs.slice(0, MOST_LINES).reverse().map(line));
    if (!lines.length || !heading?.isConnected) return;
    // The Pi that ran the program itself did only a part of the work.
    heading.querySelector(".node")?.parentElement?.replaceChildren(heading.querySelector(".took") ?? "");
    heading.after(...lines);
  };
}
