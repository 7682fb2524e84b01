// Carries the notes on a deployment from the editor to the app's page. Only the response to the deployment has them.

/** @typedef {import("./model.js").Reason} Reason */

const keyOf = (/** @type {string} */ name) => `bramble-app-notes ${name}`;

/**
 * Saves the notes in this tab.
 * @param {{ name: string, notes?: Reason[] }} app
 */
export function saveNotes({ name, notes = [] }) {
  try {
    sessionStorage.setItem(keyOf(name), JSON.stringify(notes));
  } catch {
    // The app has been deployed, so blocked storage must not look like a failure.
  }
}

/**
 * Returns an app's notes and deletes them, so that a later visit does not repeat them.
 * @param {string} name
 * @returns {Reason[]}
 */
export function takeNotes(name) {
  try {
    const saved = sessionStorage.getItem(keyOf(name));
    sessionStorage.removeItem(keyOf(name));
    return JSON.parse(saved ?? "[]");
  } catch {
    return [];
  }
}
