// Runs one round of a race: starts the workers, calls the program, and follows the jobs that it starts.

import { Refusal, accepted, request, send } from "./api.js";
import { errorKeyHeaders } from "./error-key.js";
import { callAsUser } from "./protection/call.js";
import { failureOf } from "./failure.js";
import { pis, poll, refresh, sleep, usablePis } from "./race-common.js";
import { t } from "./texts.js";

/** @import { Job, Program, Round } from "./race-common.js" */

const POLL_MS = 200;
/** The longest wait for a leader and for workers. */
const WARM_UP_MS = 25_000;
/** If every replica is ready after this time, limits are keeping the remaining cores empty. */
const PLACED_MS = 2000;
/** How long a job's last report may take to reach the leader, which may have to be elected first. */
const LAST_REPORT_MS = 15_000;
/** Gateways end a call without a job after a minute, so a longer silence means that the connection is dead. */
const SILENCE_MS = 70_000;
/** The statuses that can mean that a Pi was lost. */
const UNAVAILABLE = [502, 503];

/** @param {Job} job */
const isRunning = (job) => job.state === "running";

/**
 * Starts a worker on every core, so that the round's time does not include starting them.
 * @param {Program} program
 * @param {AbortSignal} stopped
 */
export async function warmUp({ name, namespace }, stopped) {
  const deadline = performance.now() + WARM_UP_MS;
  const mayWait = () => !stopped.aborted && performance.now() < deadline;
  for (;;) {
    const response = await callAsUser({ name, namespace }, {}, (headers) =>
      request(`/map/${name}.${namespace}`, { method: "POST", headers, body: "[]", signal: AbortSignal.timeout(WARM_UP_MS) })).catch(() => null);
    if (response && !(UNAVAILABLE.includes(response.status) && mayWait())) {
      await (await accepted(response)).text().catch(() => "");
      break;
    }
    if (!mayWait()) throw new Error(t("frame.no_answer"));
    await sleep(1000);
  }
  const placedAt = performance.now() + PLACED_MS;
  while (mayWait()) {
    await sleep(2 * POLL_MS);
    /** @type {{ node: string, phase: string }[]} */
    const all = (await poll(`/api/v1/functions/${namespace}/${name}`))?.placements ?? [];
    if (usablePis().every((pi) => all.filter(({ node, phase }) => node === pi.name && phase === "ready").length >= pi.cores)) return;
    if (performance.now() > placedAt && all.length && all.every(({ phase }) => ["ready", "failing", "draining"].includes(phase))) return;
  }
}

/**
 * Updates the round's jobs. Returns false if the leader did not respond.
 * @param {Round} round
 * @param {string} tag
 * @param {() => number} elapsed
 */
async function follow(round, tag, elapsed) {
  /** @type {Job[] | null} */
  const listed = await poll("/api/v1/jobs");
  const fresh = (listed ?? []).filter(({ id, watch }) => watch === tag && !round.jobs.some((job) => job.id === id));
  round.jobs.push(...fresh.reverse().map((job) => ({ ...job, state: "running", spans: [], offset: elapsed() })));
  for (const job of round.jobs) {
    if (isRunning(job) || job === round.jobs.at(-1)) await refresh(job);
    // Reports arrive late, so the smallest difference is the most accurate.
    job.offset = Math.max(0, Math.min(job.offset, elapsed() - job.ms));
  }
  return Boolean(listed);
}

/**
 * Runs the program once and fills in `round`. Throws if the program fails. If the coordinator or the connection is lost, the
 * round is left unfinished.
 * @param {Program} program
 * @param {Round} round
 * @param {AbortSignal} stopped
 * @param {() => void} changed
 */
export async function runRound({ name, namespace }, round, stopped, changed) {
  const tag = crypto.getRandomValues(new Uint32Array(2)).join("-");
  const headers = new Headers([["x-bramble-race", `nodes=${round.pis}&watch=${tag}`], ...(await errorKeyHeaders(namespace))]);
  const connection = new AbortController();
  const began = performance.now();
  let endedAt = 0;
  const elapsed = () => (endedAt || performance.now()) - began;
  // A POST, because gateways may repeat a GET on another replica, which would distort the time.
  const call = callAsUser({ name, namespace }, headers, (sent) => fetch(`/function/${name}.${namespace}`, { method: "POST", headers: sent, signal: connection.signal }))
    .then(async (response) => ({ response, body: await response.clone().blob() }))
    .catch(() => null)
    .finally(() => { endedAt = performance.now(); });
  const clock = setInterval(() => {
    round.ms = elapsed();
    changed();
  }, POLL_MS / 2);

  let hadLeader = true;
  while (!endedAt) {
    if (!(await follow(round, tag, elapsed))) hadLeader = false;
    const isOrphaned = pis.some((pi) => pi.phase === "down" && pi.name === round.jobs[0]?.coordinator);
    const silence = elapsed() - Math.max(0, ...round.jobs.map((job) => job.offset + job.ms));
    if (stopped.aborted || isOrphaned || silence > SILENCE_MS) connection.abort();
    await Promise.race([call, sleep(POLL_MS)]);
  }
  const result = await call;
  let isCurrent = await follow(round, tag, elapsed);
  while (result?.response.ok && !stopped.aborted && (!isCurrent || round.jobs.some(isRunning)) && performance.now() - endedAt < LAST_REPORT_MS) {
    await sleep(POLL_MS);
    isCurrent = await follow(round, tag, elapsed);
    hadLeader &&= isCurrent;
  }
  clearInterval(clock);
  round.ms = elapsed();
  // A job that outlives its call would take cores from the next round.
  for (const job of round.jobs.filter(isRunning)) send("DELETE", `/api/v1/jobs/${job.id}`).catch(() => null);

  // When a reused connection closes, the browser resends the request without telling the page.
  const wasResent = round.jobs.some((job) => job.coordinator !== round.jobs[0].coordinator);
  if (!result || wasResent || (!hadLeader && !round.jobs.length)) return;
  const { response, body } = result;
  if (UNAVAILABLE.includes(response.status)) return;
  const failure = await failureOf(response, body);
  if (failure) throw new Refusal(response.status, [failure.title, failure.text].filter(Boolean).join("\n"));
  await accepted(response);
  if (!round.jobs.length) throw new Error(t("race.no_map", { name }));
  Object.assign(round, { isDone: true, output: body });
}
