// The notes on a deployment: changes in who can call the function, and warnings.

import { json } from "../api.js";
import { $, h, withCode } from "../dom.js";

const KEY = "bramble-deployment-notes";

/**
 * Reads the notes in the response to a deployment, which has no body if there are none.
 * @param {Response} response
 * @returns {Promise<string[]>}
 */
export const notesOf = (response) => json(response).then(({ notes }) => notes ?? [], () => []);

/**
 * Shows notes on a function's page, in place of the previous ones.
 * @param {string[]} notes
 */
export function showNotes(notes) {
  const box = /** @type {HTMLElement} */ ($("deployment-notes"));
  box.hidden = !notes.length;
  box.replaceChildren(...notes.map((note) => h("p", null, withCode(note))));
  box.scrollIntoView({ block: "nearest" });
}

/**
 * Stores a deployment's notes for the function's page, which opens next.
 * @param {Response} response
 */
export async function passNotesOn(response) {
  const notes = await notesOf(response);
  try {
    if (notes.length) sessionStorage.setItem(KEY, JSON.stringify(notes));
  } catch {
    // The function's status and settings have the same information.
  }
}

/** Shows the notes that the previous page has passed on. */
export function showPassedNotes() {
  try {
    showNotes(JSON.parse(sessionStorage.getItem(KEY) ?? "[]"));
    sessionStorage.removeItem(KEY);
  } catch {
    // Without storage, nothing was passed on.
  }
}
