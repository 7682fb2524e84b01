// Gateways hide why a call failed, unless the call carries its namespace's error key.

import { get } from "./api.js";

/** How long a call waits for its key. Functions can be called even if no controller responds. */
const PATIENCE_MS = 2000;

/** How long a key is used before it is renewed, because the user's rights may have changed. */
const RENEW_MS = 60_000;

/** @type {Map<string, { key: string | null, fetchedAt: number }>} */
const keys = new Map();

/**
 * Returns the headers with which a call to a function in `namespace` receives its errors, if the user may see them.
 * @param {string} namespace
 * @returns {Promise<[string, string][]>}
 */
export async function errorKeyHeaders(namespace) {
  if (performance.now() - (keys.get(namespace)?.fetchedAt ?? -Infinity) > RENEW_MS) {
    const fetched = get(`/api/v1/namespaces/${encodeURIComponent(namespace)}/error-key`).then(({ key }) => keys.set(namespace, { key, fetchedAt: performance.now() }));
    if (!keys.has(namespace)) await Promise.race([fetched.catch(() => {}), new Promise((resolve) => { setTimeout(resolve, PATIENCE_MS); })]);
  }
  const key = keys.get(namespace)?.key;
  return key ? [["x-bramble-error-key", key]] : [];
}
