// Remembers which class a pupil joined on this device, so that they return to the join page when their session ends.

const KEY = "bramble.joined";

/** Returns the code of that class, or null. */
export function joinedClass() {
  try {
    return localStorage.getItem(KEY);
  } catch {
    return null;
  }
}

/** @param {string | null} code */
export function setJoinedClass(code) {
  try {
    if (code) localStorage.setItem(KEY, code);
    else localStorage.removeItem(KEY);
  } catch {
    // The sign-in page also links to the join page.
  }
}
