// The join page's requests, which wait out elections and short gaps in the network.

import { Refusal, accepted, request } from "../api.js";
import { t } from "../texts.js";

/** How long to keep trying while the Pis elect a leader. */
const PATIENCE_MS = 30_000;
const RETRY_MS = 1000;

/** @param {number} ms */
export const pause = (ms) => new Promise((resolve) => { setTimeout(resolve, ms); });

/**
 * @param {string} path
 * @param {object} body
 * @returns {Promise<Response>}
 */
async function postPatiently(path, body) {
  const options = { method: "POST", headers: { accept: "application/json", "content-type": "application/json" }, body: JSON.stringify(body) };
  const deadline = performance.now() + PATIENCE_MS;
  for (;;) {
    const response = await request(path, options).catch(() => null);
    if (response && ![502, 503, 504].includes(response.status)) return response;
    if (performance.now() > deadline) throw new Refusal(503, response ? t("join.not_ready") : t("frame.no_answer"));
    await pause(RETRY_MS);
  }
}

/**
 * Looks up a class by its code. Throws a `Refusal` if there is none.
 * @param {string} code
 * @returns {Promise<{ title: string, closed: boolean, joining_closed: boolean }>}
 */
export const findClass = async (code) => (await accepted(await postPatiently("/api/v1/join/class", { code }))).json();

/**
 * Asks to join. The result is the pupil's namespace, or says that the name is taken, resembles others, needs pictures or awaits
 * approval.
 * @param {{ code: string, name: string, again?: boolean, suggest?: boolean, prompt?: boolean, pictures?: string[], forgotten?: boolean }} body
 * @returns {Promise<{ namespace?: string, function?: string, taken?: boolean, similar?: string[], waiting?: boolean, symbol?: string, prompt?: string }>}
 */
export async function askToJoin(body) {
  const response = await postPatiently("/api/v1/join", body);
  if (response.status !== 409 || body.again) return (await accepted(response)).json();
  const { similar } = await response.json().catch(() => ({}));
  return similar?.length ? { similar } : { taken: true };
}
