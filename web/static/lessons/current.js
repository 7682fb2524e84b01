// The class that the teacher is working with. Every page keeps to it, and this browser remembers it.

const KEY = "bramble.class";

/** The event on `window` that announces a change of class. */
export const CLASS_CHANGED = "bramble-class";

/** @returns {string | null} The class that this browser remembers. */
function remembered() {
  try {
    return localStorage.getItem(KEY);
  } catch {
    return null;
  }
}

// Each tab reads the stored class only once, so a choice in another tab never changes what is being projected.
let current = new URLSearchParams(location.search).get("class") || remembered();

/**
 * The code of the current class. `?class=CODE` in the address wins over the remembered one. The class may have been
 * deleted since it was chosen.
 * @returns {string | null}
 */
export const currentClass = () => current;

/**
 * Makes a class the current one, here and on pages that are opened later.
 * @param {string | null} code The class's code, or null for none.
 */
export function setCurrentClass(code) {
  try {
    if (code) localStorage.setItem(KEY, code);
    else localStorage.removeItem(KEY);
  } catch {
    // Without storage, the choice lasts until the page is left.
  }
  if (code === current) return;
  current = code;
  const address = new URL(location.href);
  if (address.searchParams.has("class")) {
    if (code) address.searchParams.set("class", code);
    else address.searchParams.delete("class");
    history.replaceState(history.state, "", address);
  }
  dispatchEvent(new Event(CLASS_CHANGED));
}
