// How each pupil's programs are doing, which decides whose tile the teacher sees first.

import { t } from "../texts.js";

/** @typedef {{ at: number, ok: boolean, error?: string, file?: string, line?: number, outdated?: boolean }} Run */
/** @typedef {{ last_run?: Run, checks?: { passed: number, total: number, outdated?: boolean } }} Result */
/** @typedef {Record<string, Record<string, Result>>} Results By namespace, and then by function. */
/**
 * @typedef {{ name: string, namespace: string, image: string, status: string, sentence: string, error?: string,
 *   invocationCount?: number, pupil?: object }} Summary
 */
/** @typedef {Summary & Result & { stage: typeof STAGES[number] }} Work */

/** The most urgent comes first. */
export const STAGES = /** @type {const} */ (["failing", "stuck", "not_started", "working"]);

/**
 * The pupil's own last run counts for more than the calls that anyone can make.
 * @param {Summary & Result} fn
 * @param {boolean} isSuspended Whether the whole class is paused or closed, so that waiting is to be expected.
 * @returns {Work["stage"]}
 */
function stageOf(fn, isSuspended) {
  if (fn.last_run ? !fn.last_run.ok && !fn.last_run.outdated : fn.status === "failing" || fn.error) return "failing";
  if (fn.status === "waiting" && !isSuspended) return "stuck";
  return fn.last_run || fn.checks || fn.invocationCount ? "working" : "not_started";
}

/**
 * Returns a pupil's functions with their results.
 * @param {import("./classes.js").Lesson} lesson
 * @param {string} namespace
 * @param {Summary[]} functions
 * @param {Results} results
 * @returns {Work[]}
 */
export function workOf(lesson, namespace, functions, results) {
  return functions.filter((fn) => fn.namespace === namespace).map((summary) => {
    const { last_run: lastRun, checks } = results[namespace]?.[summary.name] ?? {};
    const fn = { ...summary, last_run: lastRun, checks };
    return { ...fn, stage: stageOf(fn, lesson.paused || Boolean(lesson.closed)) };
  });
}

/**
 * Returns the function that a tile reports on: the one that was run last, unless another has a problem that no run has
 * recorded. An error from an earlier week therefore does not keep the tile red.
 * @param {Work[]} work
 * @returns {Work | undefined}
 */
export function latest(work) {
  const time = (/** @type {Work} */ fn) => fn.last_run?.at ?? 0;
  const urgency = ["failing", "stuck", "working", "not_started"];
  const newestFirst = [...work].sort((a, b) => time(b) - time(a));
  return newestFirst.filter((fn, at) => at === 0 || !fn.last_run).sort((a, b) => urgency.indexOf(a.stage) - urgency.indexOf(b.stage))[0];
}

/**
 * Describes the outcome of a function's last run, to follow its name.
 * @param {Work} fn
 */
export function outcomeOf({ stage, last_run: run, checks, error, sentence }) {
  if (stage === "working" && run?.outdated) return t("lessons.changed");
  if (stage === "working" && !run && checks) return t("lessons.checked");
  if (stage === "working") return run ? t("lessons.ran") : t("lessons.called");
  if (stage === "not_started") return t("lessons.not_run");
  if (stage === "stuck") return t("lessons.cannot_run", { reason: sentence.replaceAll("`", "") });
  const reason = (run ? run.error ?? "" : error ?? sentence).replaceAll("`", "");
  if (run?.line) return t("lessons.error_in_line", { line: run.line, reason });
  return reason ? t("lessons.error", { reason }) : t("lessons.error_unknown");
}

/**
 * Returns the file and line of the last run's error, unless the code has changed since.
 * @param {Work} fn
 */
export const errorPlace = ({ last_run: run }) => (run?.file && run.line && !run.outdated ? { file: run.file, line: run.line } : undefined);

/**
 * Returns "3 of 4 checks", or an empty string if the function has not been checked.
 * @param {Result} [fn]
 */
export function checksOf({ checks } = {}) {
  if (!checks) return "";
  const text = t("lessons.checks", { passed: checks.passed, count: checks.total });
  return checks.outdated ? t("lessons.outdated", { checks: text }) : text;
}

/** Whether the function's current code has passed every check. */
export const hasPassed = (/** @type {Result} */ { checks } = {}) => Boolean(checks && !checks.outdated && checks.passed === checks.total);
