// A function that was just deployed from the store runs its example by itself, once.
//
// The wish travels in this tab's own storage, not in the address: no link, reload or "back" makes a call.

const KEY = "bramble-first-run";

/** Has the next page run the example, if it is the page of this function. */
export function runOnArrival({ name, namespace }) {
  try {
    sessionStorage.setItem(KEY, `${namespace}/${name}`);
  } catch {
    // Then it takes one press.
  }
}

/** Whether this page is to run the example of this function. It is told only once. */
export function isFirstRun({ name, namespace }) {
  try {
    const wished = sessionStorage.getItem(KEY);
    sessionStorage.removeItem(KEY);
    return wished === `${namespace}/${name}`;
  } catch {
    return false;
  }
}
