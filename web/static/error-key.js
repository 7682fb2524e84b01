// Gateways hide the errors of tasks and of functions in a private class, unless a call carries its namespace's error key.

import { get } from "./api.js";

/** How long a call waits for its key. Functions can be called even if no controller responds. */
const PATIENCE_MS = 2000;

/** @type {Map<string, string | null>} */
const keys = new Map();

/**
 * Returns the headers with which a call to a function in `namespace` receives its errors, if the user may see them.
 * @param {string} namespace
 * @returns {Promise<[string, string][]>}
 */
export async function errorKeyHeaders(namespace) {
  if (!keys.has(namespace)) {
    const fetched = get(`/api/v1/namespaces/${encodeURIComponent(namespace)}/error-key`).then(({ key }) => keys.set(namespace, key));
    await Promise.race([fetched.catch(() => {}), new Promise((resolve) => { setTimeout(resolve, PATIENCE_MS); })]);
  }
  const key = keys.get(namespace);
  return key ? [["x-bramble-error-key", key]] : [];
}
