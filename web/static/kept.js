// What a user writes is kept in this browser: it outlasts a lost connection, a lost session and a reload. Signing out deletes all
// of it: the next person at this device must not see it.
//
// For code that is not saved yet, each page has an entry of its own. Entries of earlier pages are offered to the same user until they
// are opened or deleted. When someone else signs in, the previous user's pages close, and their entries stay.

import { t } from "./texts.js";

/** Holds the time and the user of the last sign-out, so that other pages learn of it. */
const SIGNED_OUT = "bramble-signed-out";

/** What is kept: code that is not saved, the last request to each function, earlier calls, and dismissed notices. */
const KINDS = ["text", "request", "call", "notice"];

const user = encodeURIComponent(document.querySelector("header .user").dataset.user);

let isOut = false;
let isSigningOut = false;

/** Browsers that keep nothing throw. */
function attempt(what, otherwise) {
  try {
    return what();
  } catch {
    return otherwise;
  }
}

const keys = (prefix) => attempt(() => Object.keys(localStorage).filter((key) => key.startsWith(prefix)), []);

/** This user's values of one of the KINDS, by name. `write` answers whether it worked. */
export function shelf(kind) {
  const mine = `bramble-${kind} ${user} `;
  return {
    names: (prefix = "") => keys(mine + prefix).map((key) => key.slice(mine.length)),
    read: (name) => attempt(() => JSON.parse(localStorage.getItem(mine + name)), null),
    write: (name, value) => !isOut && attempt(() => {
      localStorage.setItem(mine + name, JSON.stringify(value));
      return true;
    }, false),
    forget: (name) => attempt(() => localStorage.removeItem(mine + name)),
    /** Of values whose names end with their time, leaves the newest that fit into `room` characters, whoever wrote them. */
    trim(room) {
      const time = (key) => Number(key.split(" ").pop());
      let taken = 0;
      for (const key of keys(`bramble-${kind} `).sort((one, other) => time(other) - time(one))) {
        taken += localStorage.getItem(key)?.length ?? 0;
        if (taken > room) localStorage.removeItem(key);
      }
    },
  };
}

const texts = shelf("text");

/** The code that is kept of the function that `about` names: `{ id(), keep(text), forget(), drop(id), leave(), others() }`. */
export function kept(about) {
  const draw = () => `${about} ${Math.random().toString(36).slice(2)}`;
  const idOf = (name) => name.slice(about.length + 1);
  let own = draw();

  return {
    /** Identifies this page's entry. */
    id: () => idOf(own),
    drop: (id) => texts.forget(`${about} ${id}`),
    /** Keeps this text in place of what was kept of this page; answers whether that worked. */
    keep: (text) => texts.write(own, { ...text, at: new Date().toISOString() }),
    forget: () => texts.forget(own),
    /** Leaves what was kept to be offered; what comes next is kept beside it. */
    leave() {
      own = draw();
    },
    /** What other pages left, the newest first: `{ id, at, …text, forget() }`. */
    others: () => texts.names(`${about} `).filter((name) => name !== own)
      .map((name) => ({ ...texts.read(name), id: idOf(name), forget: () => texts.forget(name) }))
      .filter(({ at }) => at)
      .sort((one, other) => (one.at < other.at ? 1 : -1)),
  };
}

/** What the texts that this user has not saved are about. */
export const unsaved = () => [...new Set(texts.names().map((name) => name.split(" ")[0]))];

/** Deletes all that is kept of this user; no page keeps anything from now on. */
export function signOut() {
  isOut = isSigningOut = true;
  for (const { names, forget } of KINDS.map(shelf)) names().forEach(forget);
  attempt(() => localStorage.setItem(SIGNED_OUT, `${Date.now()} ${user}`));
}

const lastSignOut = () => attempt(() => localStorage.getItem(SIGNED_OUT));
const signOutAtStart = lastSignOut();
const cover = Object.assign(document.createElement("p"), { className: "banner", textContent: t("frame.covered") });

/** Closes this page for the next user. If it has the only copy of some text, it is hidden until its user returns. */
export function closePage() {
  if (cover.isConnected) return;
  const isPupil = "pupil" in document.body.dataset;
  const isKept = dispatchEvent(new Event("closing", { cancelable: true }));
  document.activeElement?.blur();
  document.body.style.display = "none";
  document.body.after(cover);
  if (isOut || (isKept && (isPupil || !window.hasTyped()))) location.replace(isPupil ? "/ui/join?replaced" : "/ui/");
}

const announced = () => encodeURIComponent(attempt(() => localStorage.getItem("bramble-user")) ?? "") || user;
let wasReplaced = false;

/** Shows a hidden page again, once its user is back. */
export function reopenPage() {
  if (!cover.isConnected || announced() !== user) return;
  wasReplaced = false;
  cover.remove();
  document.body.style.display = "";
}

/** @param {Event} event */
function checkUser(event) {
  isOut ||= lastSignOut() !== signOutAtStart && lastSignOut()?.endsWith(` ${user}`);
  if (announced() !== user) {
    wasReplaced = true;
    if (!cover.isConnected) event.preventDefault();
    closePage();
  } else if (isOut) {
    // A reload would interrupt this page's own request to sign out.
    if (isSigningOut && event.type !== "pageshow") return;
    if ("pupil" in document.body.dataset) location.replace("/ui/join");
    else location.reload();
  } else if (wasReplaced) {
    reopenPage();
  }
}

// A tab that was suspended, or kept for "back", may have missed the storage event.
for (const type of ["storage", "pageshow", "resume", "visibilitychange", "focus", "keydown", "beforeinput"]) addEventListener(type, checkUser, true);
