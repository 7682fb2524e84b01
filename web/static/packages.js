// Python packages in the editor: adds an unknown import to requirements.txt, and waits for its installation.

import { $, h, say } from "./dom.js";
import { Refusal, get } from "./api.js";
import { t } from "./texts.js";

/** @typedef {Record<string, string>} Files */
/** @typedef {{ phase: string, version: number, source?: number }} Placement */

const FILE = "requirements.txt";
const POLL_MS = 500;
const MAX_POLLS = 1200;

/** @param {Files} files */
const hasPackages = (files) => "handler.py" in files && Boolean(files[FILE]?.trim());

/**
 * Returns whether saving `after` may install packages, and shows that in the editor's status line.
 * @param {Files} before
 * @param {Files} after
 */
export function announcePackages(before, after) {
  const installs = hasPackages(after) && after[FILE] !== before[FILE];
  if (installs) say($("state"), t("packages.installing"));
  return installs;
}

/**
 * Returns the replicas that have the latest settings, but not yet this `version` of the code, and any obstacle. None is
 * waited for once its trial has failed: they then keep serving the previous code, and Run shows the error.
 * @param {{ name: string, namespace: string }} fn
 * @param {number} version
 */
async function replicasBehind({ name, namespace }, version) {
  /** @type {{ version: number, placements: Placement[], trial?: { result: string, cause?: { text: string } } }} */
  const latest = await get(`/api/v1/functions/${encodeURIComponent(namespace)}/${encodeURIComponent(name)}`);
  const behind = latest.placements.filter((placement) => placement.version === latest.version && (placement.source ?? 0) < version);
  const { result, cause } = latest.trial ?? {};
  return { behind: result === "failed" ? [] : behind, obstacle: result === "pending" ? undefined : cause?.text };
}

/**
 * Returns whether code that was saved before the editor opened it may still be waiting for its packages.
 * @param {{ name: string, namespace: string }} fn
 * @param {{ version: number, files: Files }} code
 */
export async function awaitsPackages(fn, { version, files }) {
  return hasPackages(files) && await replicasBehind(fn, version).then(({ behind }) => behind.length > 0, () => false);
}

/**
 * Waits until the replicas have `version`. A Pi takes a new version only when it has installed its packages.
 * Throws the reason if a Pi cannot install them.
 * @param {{ name: string, namespace: string }} fn
 * @param {number} version
 */
export async function packagesInstalled(fn, version) {
  for (let polls = 0; polls < MAX_POLLS; polls += 1) {
    say($("state"), t("packages.installing"));
    await new Promise((resolve) => { setTimeout(resolve, POLL_MS); });
    const { behind, obstacle } = await replicasBehind(fn, version);
    if (behind.length > 0 && obstacle) throw new Refusal(0, t("packages.failed", { reason: obstacle.replace(/\.$/, "") }));
    if (!behind.some(({ phase }) => ["starting", "ready"].includes(phase))) return;
  }
  throw new Refusal(0, t("packages.still_installing"));
}

/**
 * Returns the package that a failed call could not import.
 * @param {Headers} headers
 * @returns {string | undefined}
 */
function missingPackage(headers) {
  try {
    const { id, args } = JSON.parse(headers.get("x-function-error-i18n") ?? "");
    // The function controls this header, so only a plain name is accepted.
    const isMissing = id === "python.unknown-module" || id === "python.kit-missing";
    return isMissing ? /^[A-Za-z0-9]([\w.-]{0,98}[A-Za-z0-9])?$/.exec(args.package ?? "")?.[0] : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns an "Add package" button if the call failed at an unknown import.
 * @param {{ status: number, headers: Headers }} response
 * @param {{ read(): Files, write(name: string, content?: string): void }} files
 * @param {{ save(): Promise<unknown>, run(): unknown }} editor
 */
export function offerPackage({ status, headers }, files, { save, run }) {
  const name = status >= 400 && missingPackage(headers);
  if (!name) return null;
  const problem = h("span", { class: "problem", role: "alert" });
  const button = h("button", { type: "button", id: "add-package", class: "primary", "data-changes": true }, t("packages.add", { name }));
  button.addEventListener("click", async () => {
    const before = files.read()[FILE];
    const lines = (before ?? "").split("\n").filter((line, index, all) => line || index < all.length - 1);
    // The line may have been stored without being installed. Any change to the file installs it.
    const isListed = lines.some((line) => line.trim().toLowerCase() === name.toLowerCase());
    files.write(FILE, isListed ? `${before}\n` : [...lines, name, ""].join("\n"));
    say(problem, "");
    button.disabled = true;
    try {
      await save();
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      // A line that cannot be installed would prevent every later save.
      if (error.status !== 0) files.write(FILE, before);
      say(problem, error.message);
      return;
    } finally {
      button.disabled = false;
    }
    $("send")?.focus();
    run();
  });
  return h("p", { class: "line" }, button, " ", problem);
}
