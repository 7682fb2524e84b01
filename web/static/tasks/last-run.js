// Tells the teacher how a pupil's own call to their handler ended. Nodes report console runs themselves.

import { send } from "../api.js";
import { hasFailed, isOutage, parsePlace } from "../failure.js";

/** The most of an explanation that is read. The server keeps only its first line. */
const MAX_BYTES = 2000;

/**
 * Describes a response as the API expects it, in English and with its message id.
 * @param {import("../failure.js").Head} response
 * @param {Blob | null} body
 */
async function outcomeOf(response, body) {
  if (!hasFailed(response)) return { ok: true };
  const place = parsePlace(response.headers.get("x-function-error"));
  const id = response.headers.get("x-function-error-i18n");
  if (!place && !id) {
    const status = String(response.status);
    return { ok: false, error: `the function responded with status ${status}`, error_i18n: { id: "gateway.error-status", args: { status } } };
  }
  const text = await body?.slice(0, MAX_BYTES).text() ?? "";
  const error = place ? text.replace(`${place.file}, line ${place.line}: `, "") : text;
  return { ok: false, error, error_i18n: JSON.parse(id ?? "null"), ...place };
}

/**
 * Reports the response to a pupil's own call. Never rejects.
 * @param {{ name: string, namespace: string }} fn
 * @param {import("../failure.js").Head} response
 * @param {Blob | null} body
 */
export async function reportRun({ name, namespace }, response, body) {
  // A gateway has refused the call, or the bramble has failed the program.
  if (response.headers.has("x-bramble-i18n") || isOutage(response.headers)) return;
  try {
    await send("PUT", `/api/v1/functions/${namespace}/${name}/progress/last-run`, await outcomeOf(response, body));
  } catch {
    // The pupil has the result, and the next run is reported again.
  }
}
