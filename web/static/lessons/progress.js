// How each pupil is getting on, which decides who the teacher sees first.

/** @typedef {{ name: string, namespace: string, image: string, status: string, sentence: string, error?: string, invocationCount?: number }} Work */

/** The most urgent comes first. */
export const STAGES = /** @type {const} */ (["failing", "stuck", "not_started", "working"]);

/**
 * One error is enough to count as failing, because a pupil may run their code once and then wait for help.
 * @param {Work} fn
 * @returns {typeof STAGES[number]}
 */
export function stageOf(fn) {
  if (fn.status === "failing" || fn.error) return "failing";
  return fn.status === "waiting" ? "stuck" : "working";
}

/**
 * Returns what is wrong with a function, or an empty string.
 * @param {Work} fn
 */
export const problemOf = (fn) => (stageOf(fn) === "working" ? "" : (fn.error ?? fn.sentence).replaceAll("`", ""));

/**
 * Returns a pupil's stage, and their functions with the most urgent first.
 * @param {Work[]} functions
 */
export function progress(functions) {
  const work = [...functions].sort((a, b) => STAGES.indexOf(stageOf(a)) - STAGES.indexOf(stageOf(b)));
  const worst = work.length ? stageOf(work[0]) : "working";
  const hasRun = work.some((fn) => fn.invocationCount);
  return { work, stage: worst === "working" && !hasRun ? "not_started" : worst };
}
