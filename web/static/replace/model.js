// The API's types and addresses for replacing a Pi.

import { get } from "../api.js";
import { pageOfReplacement } from "../format.js";

/** @typedef {import("../apps/model.js").Reason} Reason */
/** @typedef {{ kind: string, title: Reason, made_at: string, age_seconds: number, cannot_use: Reason | null }} Source */
/**
 * @typedef {{ name: string, status: string, sentence: Reason, transfer: import("../apps/model.js").Transfer | null, sources: Source[],
 *   renew_standby: object | null }} App
 */
/** @typedef {{ id: string, name: string, board: string, same_board: boolean, is_new: boolean, fingerprint: string | null }} Candidate */
/**
 * @typedef {{ node: string, board: string, step: string, sentence: Reason, is_member: boolean, devices: string[], apps: App[],
 *   functions: { name: string, ready: boolean }[], warnings: Reason[], candidates: Candidate[] }} Replacement
 */

export const pathOfReplacement = (/** @type {string} */ name) => `/api/v1/replacements/${encodeURIComponent(name)}`;

export const hasStarted = (/** @type {Replacement} */ { step }) => !["only_node", "start"].includes(step);

/**
 * Opens "Replace this Pi" if the Pi holds data, which adopting its new card with one click would abandon. Returns whether it did.
 * @param {string} name
 */
export async function guideIfNeeded(name) {
  /** @type {Replacement} */
  const replacement = await get(pathOfReplacement(name));
  if (!(hasStarted(replacement) || replacement.apps.length || replacement.warnings.length)) return false;
  location.assign(pageOfReplacement(name));
  return true;
}
