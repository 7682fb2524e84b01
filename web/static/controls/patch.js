// Works out what a user has changed in a deployment, so that only those changes are saved.

/** @typedef {Record<string, any>} Deployment */

/**
 * Returns the entries that differ, with `removed` as the value of those that are gone.
 * @param {Record<string, string> | undefined} before
 * @param {Record<string, string> | undefined} after
 * @param {null | ""} removed
 */
function changedEntries(before, after, removed) {
  const [old, now] = [new Map(Object.entries(before ?? {})), new Map(Object.entries(after ?? {}))];
  const keys = [...new Set([...old.keys(), ...now.keys()])].filter((key) => old.get(key) !== now.get(key));
  return Object.fromEntries(keys.map((key) => [key, now.get(key) ?? removed]));
}

/**
 * Returns the body of a PATCH request with the changes from `before` to `after`. The API replaces lists as a whole, so
 * additions and removals are applied to the lists in `latest`.
 * @param {Deployment} before
 * @param {Deployment} after
 * @param {Deployment} latest
 */
export function patchOf(before, after, latest) {
  /** @type {Deployment} */
  const patch = {};
  for (const name of ["image", "envProcess", "readOnlyRootFilesystem"]) {
    if (before[name] !== after[name]) patch[name] = after[name] ?? "";
  }
  for (const name of ["envVars", "labels", "annotations"]) patch[name] = changedEntries(before[name], after[name], null);
  for (const name of ["limits", "requests"]) patch[name] = changedEntries(before[name], after[name], "");
  for (const name of ["secrets", "constraints"]) {
    const [old, now, stored] = [before, after, latest].map((it) => /** @type {string[]} */ (it[name] ?? []));
    const [added, removed] = [now.filter((one) => !old.includes(one)), old.filter((one) => !now.includes(one))];
    if (added.length || removed.length) patch[name] = [...new Set([...stored.filter((one) => !removed.includes(one)), ...added])];
  }
  return patch;
}
