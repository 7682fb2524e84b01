// Brings the files that a run has written into an open editor, without losing what is being typed.

/** @typedef {Record<string, string>} Files */

/**
 * Updates the editor to `newest`, if that differs from `begun` only in new files, in data files or in what a run wrote.
 * Returns its files as the editor reads them, or null if the user has to choose between the versions.
 * @param {{ read(): Files, write(name: string, content?: string): void }} editor
 * @param {{ version: number, files: Files, draftOf?: number }} begun
 * @param {{ version: number, files: Files, data?: object, versions: { by_run?: boolean }[] }} newest
 * @returns {Files | null}
 */
export function merge(editor, begun, newest) {
  // The files that a restored draft started from are unknown.
  if (newest.version <= begun.version || begun.draftOf === begun.version) return null;
  const base = new Map(Object.entries(begun.files));
  const mine = new Map(Object.entries(editor.read()));
  const theirs = new Map(Object.keys(newest.files).sort().map((name) => [name, newest.files[name].replace(/\r\n?/g, "\n")]));
  const data = Object.keys(newest.data ?? {});

  const changed = [...new Set([...base.keys(), ...theirs.keys()])].filter((name) => base.get(name) !== theirs.get(name));
  if (!newest.versions[0].by_run && changed.some((name) => base.has(name) && !data.includes(name))) return null;
  if ([...changed, ...data].some((name) => mine.get(name) !== base.get(name) && mine.get(name) !== theirs.get(name))) return null;
  for (const name of changed) editor.write(name, theirs.get(name));
  return Object.fromEntries(theirs);
}
