// The one stream of events that a page has, and what is said when it breaks, or when nothing can be changed.
//
// Each event is the whole of its kind, so nothing is lost with a connection. A stream on which not even a ping comes is
// one whose Pi lost its power: it is opened anew, and meanwhile the body has `data-stale`. Nobody looks: nothing is asked.

import { $, h, say } from "./dom.js";
import { eventStream, may, messageOf, request } from "./api.js";
import { translate, translateFields } from "./messages.js";
import { LANGUAGE, parts, t } from "./texts.js";

const FIRST_RETRY_MS = 300;
const RETRY_MS = 1000;
/** Longer than two pings of the server. */
const SILENCE_MS = 4000;
/** Nothing that was not heard for so long is shown as well. */
const STALE_MS = 3000;
const ANSWER_MS = 3000;
const BANNER_AFTER_MS = 2500;
// A browser has six connections to a place, for all its tabs together: who is not looked at lets go of its one soon.
const HIDDEN_MS = 2_000;
const KINDS = ["nodes", "functions", "activity", "lessons", "waiting", "problems", "scene"];
/** Buttons in these change the bramble. */
const CHANGES = ["[data-needs^=change_]", "[data-needs=teach]", "[data-changes]"].map((place) => `button${place}, ${place} button`).join();

/** The stream of a page that has no session, if this is one. */
let { events: shared } = document.body.dataset;

const listeners = Object.fromEntries(KINDS.map((kind) => [kind, []]));
const last = {};
let source = null;
let silence;
let staling;
let retry;
let hiding;
let lostAt = null;
/** Why nothing can be changed at present; the page came with it. */
let standstill = $("banner").textContent;
const recovery = may("change_nodes") ? [" ", h("a", { href: "/ui/recover" }, t("recover.title"))] : [];
/** Settles when the latest event has been translated. */
let translating = Promise.resolve();

/** Calls `tell` with every event of this kind, and with the last one if there was one. */
export function on(kind, tell) {
  listeners[kind].push(tell);
  if (kind in last) tell(last[kind]);
}

/** Replaces the page's stream with the one at `path`. */
export function follow(path) {
  shared = path;
  open();
}

/** Whether nobody can lead: then nothing changes by itself either. */
export const isStill = () => standstill !== "";

function heard(kind, data) {
  alive();
  last[kind] = data;
  for (const tell of listeners[kind]) tell(data);
  arrange();
}

/** Something came: the connection is there. */
function alive() {
  lostAt = null;
  if (standstill) tell(standstill, ...recovery);
  else $("banner").hidden = true;
  clearTimeout(silence);
  silence = setTimeout(() => lost(SILENCE_MS), SILENCE_MS);
  document.body.removeAttribute("data-stale");
  clearTimeout(staling);
  staling = setTimeout(() => document.body.setAttribute("data-stale", ""), STALE_MS);
  arrange();
}

const clock = (time) => new Date(time).toLocaleTimeString(LANGUAGE, { hour: "2-digit", minute: "2-digit" });

function stand(now) {
  const before = isStill();
  standstill = now ? t("frame.as_of", { words: now.words, time: clock(Date.now() - now.seconds * 1000) }) : "";
  alive();
  // What else they say depends on it.
  if (before !== isStill()) for (const kind of KINDS) if (kind in last) heard(kind, last[kind]);
}

/** Buttons that change things are off while nothing can be changed; what was typed beside them stays. */
function arrange() {
  const isOff = isStill() || (lostAt !== null && !$("banner").hidden);
  // A backup needs no leader.
  for (const button of document.querySelectorAll(CHANGES)) button.inert = isOff && !button.closest("#back-up");
}

/** Passes the data of an event to `deliver` in the page's language. Events stay in order while translations load. */
function receive(event, deliver) {
  const data = JSON.parse(event.data);
  // The activity list is translated by the pages that show it, so that other pages load no translations for it.
  translating = translating.then(() => (event.type === "activity" ? data : translateFields(data)));
  translating.then(deliver);
}

function open() {
  close();
  if (!shared && !may("view_nodes")) return;
  source = eventStream(shared ?? "/api/v1/events");
  for (const kind of KINDS) source.addEventListener(kind, (event) => receive(event, (data) => heard(kind, data)));
  source.addEventListener("standstill", (event) => receive(event, stand));
  source.addEventListener("ping", alive);
  // A new stream sends no event if there are no problems.
  source.onopen = () => last.problems && heard("problems", []);
  source.onerror = () => lost(0);
  silence = setTimeout(() => lost(SILENCE_MS), SILENCE_MS);
}

function close() {
  clearTimeout(silence);
  clearTimeout(retry);
  source?.close();
  source = null;
}

/** There has been no connection for some milliseconds; `words` say why, if somebody answers. */
function lost(since, words = t("frame.connection_lost")) {
  close();
  const first = lostAt === null;
  lostAt ??= performance.now() - since;
  if (performance.now() - lostAt >= BANNER_AFTER_MS) tell(t("frame.as_of", { words, time: clock(Date.now() - (performance.now() - lostAt)) }));
  arrange();
  retry = setTimeout(askAndOpen, first ? FIRST_RETRY_MS : RETRY_MS);
}

/** An `EventSource` does not say why it is refused: the session does, or without one the stream's own head. */
async function askAndOpen() {
  let answer;
  let words;
  let id;
  try {
    answer = await request(shared ?? "/api/v1/session", { headers: { accept: "application/json" }, signal: AbortSignal.timeout(ANSWER_MS) });
    if ([401, 503].includes(answer.status)) ({ text: words, id } = await messageOf(answer));
    else await answer.body?.cancel();
  } catch {
    // Nobody answers.
  }
  if ([401, 403].includes(answer?.status)) ended(id?.id);
  else if (answer?.ok) open();
  else lost(0, words);
}

/** The session has ended: to the sign-in page and back, or to the join page for a pupil, unless something typed would be lost. */
function ended(reason) {
  const isPupil = "pupil" in document.body.dataset;
  if (window.hasTyped()) {
    if (isPupil) tell(...parts("frame.class_ended", { link: h("a", { href: "/ui/join?ended", target: "_blank" }, t("frame.join_again")) }));
    else tell(...parts("frame.session_ended", { link: h("a", { href: "/ui/sign-in", target: "_blank" }, t("frame.sign_in_again")) }));
    retry = setTimeout(askAndOpen, RETRY_MS);
  } else if (isPupil) {
    location.replace("/ui/join?ended");
  } else if (reason === "access.no-session-key") {
    // The cookie is still valid, so a reload would show this page again.
    location.replace(`/ui/sign-in?to=${encodeURIComponent(location.pathname.replace(/^.*?(?=\/ui\/)/, ""))}`);
  } else {
    location.reload();
  }
}

function tell(...words) {
  const banner = $("banner");
  const text = words.map((word) => word.textContent ?? word).join("");
  if (banner.textContent !== text) {
    say(banner, "");
    banner.append(...words);
  }
  banner.hidden = false;
}

// Enter in a field sends its form even if the button is off.
addEventListener("submit", (event) => {
  if (event.submitter ? !event.submitter.inert : !event.target.querySelector("button[inert]")) return;
  event.preventDefault();
  event.stopImmediatePropagation();
}, true);
document.addEventListener("visibilitychange", () => {
  clearTimeout(hiding);
  if (document.hidden) hiding = setTimeout(close, HIDDEN_MS);
  else if (!source) open();
});
// A page that the browser keeps for "back" has had its stream cut.
addEventListener("pageshow", (event) => event.persisted && open());

if (standstill) {
  tell(standstill, ...recovery);
  translating = translate(standstill, $("banner").dataset.i18n).then((text) => {
    standstill = text;
    tell(text, ...recovery);
  });
}
arrange();
open();
