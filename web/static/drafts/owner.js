// Deletes what this browser kept (see kept.js) for an earlier pupil of the same name, because a deleted pupil's name is reused.
//
// Only pupils' pages load this, and it runs before the page's own module reads anything.

export {};

const { joined = "" } = document.body.dataset;
const user = encodeURIComponent(document.documentElement.dataset.viewer ?? "");

/** Holds the time at which the owner of this name's entries joined. */
const OWNER = `bramble-joined ${user}`;

/** Returns when an entry was written, or NaN if it does not say, as with requests. @param {string} key */
function writtenAt(key) {
  try {
    return new Date(JSON.parse(localStorage.getItem(key) ?? "").at).getTime();
  } catch {
    return NaN;
  }
}

try {
  const owner = localStorage.getItem(OWNER);
  if (owner !== joined) {
    const prefixes = ["text", "request", "call", "notice"].map((kind) => `bramble-${kind} ${user} `);
    const entries = Object.keys(localStorage).filter((key) => prefixes.some((prefix) => key.startsWith(prefix)));
    // If no owner is recorded, entries are judged by their age. Undated ones go if any is too old.
    if (owner || entries.some((key) => writtenAt(key) < Number(joined))) {
      for (const key of entries) if (owner || !(writtenAt(key) >= Number(joined))) localStorage.removeItem(key);
      // Stops the earlier pupil's open pages from keeping anything more.
      localStorage.setItem("bramble-signed-out", `${Date.now()} ${user}`);
    }
    localStorage.setItem(OWNER, joined);
  }
} catch {
  // A browser without storage has kept nothing.
}
