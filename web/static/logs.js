// A function's log, line by line as it is written, in order of time.

import { $, h, list, say } from "./dom.js";
import { messageOf, request } from "./api.js";
import { search } from "./search.js";
import { LANGUAGE, t } from "./texts.js";

/** Most lines that are kept. */
const MOST_LINES = 2000;
const TAIL = 200;
const RETRY_MS = 2000;
/** A browser has six connections to a place, for all its tabs together. */
const HIDDEN_MS = 2000;
/** The date with which watchdogs begin their lines. Each line is shown with its time already. */
const OWN_DATE = /^\d{4}\/\d\d\/\d\d \d\d:\d\d:\d\d /;
/** The tag on the lines of a call from the editor, and the line that ends such a call (see printed.js). */
const RUN_TAG = /\[run [0-9a-f]{8,32}\]( |$)/i;
const RUN_END = /^([\d/]+ [\d:]+ )?(std(out|err): )?\[run [0-9a-f]{8,32}\]\n?$/i;

/** Splits a stream of bytes into lines. */
export async function* linesOf(body) {
  const decoder = new TextDecoder();
  const reader = body.getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const parts = (rest + decoder.decode(value, { stream: true })).split("\n");
    rest = parts.pop();
    yield* parts.filter(Boolean);
  }
}

/** Does `change` to `place`, which stays at its end unless somebody reads further up. */
function atItsEnd(place, change) {
  const atEnd = place.scrollHeight - place.scrollTop - place.clientHeight < 40;
  change();
  if (atEnd) place.scrollTop = place.scrollHeight;
}

/** Adds lines to the end of `place`. */
export function append(place, lines) {
  atItsEnd(place, () => {
    place.append(...lines);
    while (place.children.length > MOST_LINES) place.firstElementChild.remove();
  });
}

const clock = new Intl.DateTimeFormat(LANGUAGE, { timeStyle: "medium", hourCycle: "h23" });

function lineOf({ timestamp, instance, text }) {
  const at = Date.parse(timestamp);
  const words = text.replace(OWN_DATE, "").replace(/\n$/, "").replace(RUN_TAG, "");
  const element = h("div", { class: "logline" }, h("time", { datetime: timestamp, title: timestamp }, clock.format(at)), " ",
    h("span", { class: "instance" }, instance), " ", h("span", null, words));
  return { at, instance, words, element, isRunEnd: RUN_END.test(text) };
}

/**
 * Shows the log on the page. Answers `{ start(), stop(), replicas(placements) }`: nothing is asked while nobody looks; the last
 * tells on which Pis the replicas are.
 */
export function logView({ name, namespace }) {
  const [place, state, pause, choice] = [$("lines"), $("log-state"), $("pause"), $("log-replica")];
  let lines = [];
  /** Lines that are not shown yet: they come many at a time, or the log is paused. */
  const held = [];
  let paused = false;
  let asking = null;
  let since = null;
  let drawing = null;
  let nodes = new Map();

  const matches = search(filter);
  const isWanted = ({ instance, words }) => (!choice.value || choice.value === instance) && matches(words);
  const showChoices = list(choice, (replica) => replica, (replica) => {
    const element = h("option", { value: replica });
    const node = () => nodes.get(replica);
    return { element, update: () => say(element, !replica ? t("logs.all") : node() ? t("logs.replica_on", { replica, node: node() }) : replica) };
  });

  function arrange() {
    const replicas = new Set(["", choice.value, ...nodes.keys(), ...lines.map(({ instance }) => instance)]);
    showChoices([...replicas].sort((one, other) => one.localeCompare(other, "en", { numeric: true })));
    const isSeen = lines.some(({ element }) => !element.hidden);
    say($("log-empty"), isSeen ? "" : lines.length ? t("logs.not_found") : t("logs.empty"));
  }

  function filter() {
    for (const line of lines) line.element.hidden = !isWanted(line);
    place.scrollTop = place.scrollHeight;
    arrange();
  }

  /** The bramble sorts what it has at one moment; lines of a slow Pi come later, and go to their place here. */
  function insert(line) {
    const at = lines.findLastIndex((other) => other.at <= line.at) + 1;
    line.element.hidden = !isWanted(line);
    place.insertBefore(line.element, lines[at]?.element ?? null);
    lines.splice(at, 0, line);
    if (lines.length > MOST_LINES) lines.shift().element.remove();
  }

  function draw() {
    drawing = null;
    if (paused) {
      say(state, held.length ? t("logs.held", { count: held.length }) : t("logs.paused"));
      return;
    }
    atItsEnd(place, () => held.splice(0).forEach(insert));
    arrange();
  }

  function take(text) {
    let line;
    try {
      line = lineOf(JSON.parse(text));
    } catch {
      return;
    }
    since = Math.max(since ?? 0, line.at);
    if (line.isRunEnd) return;
    held.push(line);
    if (held.length > MOST_LINES) held.shift();
    drawing ??= requestAnimationFrame(draw);
  }

  async function follow(stop) {
    while (!stop.aborted) {
      try {
        const asked = new URLSearchParams({ name, namespace, follow: "true" });
        if (since !== null) asked.set("since", new Date(since + 1).toISOString());
        else asked.set("tail", String(TAIL));
        const answer = await request(`/system/logs?${asked}`, { signal: stop });
        if (!answer.ok) throw new Error((await messageOf(answer)).text || t("logs.error", { status: answer.status }));
        if (!paused) say(state, t("logs.following"));
        for await (const text of linesOf(answer.body)) take(text);
      } catch (error) {
        if (stop.aborted) return;
        say(state, error instanceof TypeError ? t("logs.lost") : error.message);
      }
      await new Promise((wake) => { setTimeout(wake, RETRY_MS); });
    }
  }

  pause.addEventListener("click", () => {
    paused = !paused;
    say(pause, paused ? t("logs.resume") : t("logs.pause"));
    say(state, t("logs.following"));
    draw();
  });
  $("clear").addEventListener("click", () => {
    lines = [];
    place.replaceChildren();
    arrange();
  });
  choice.addEventListener("change", filter);
  arrange();

  function ask() {
    if (asking) return;
    asking = new AbortController();
    follow(asking.signal);
  }

  function leave() {
    asking?.abort();
    asking = null;
  }

  let wanted = false;
  let hiding;
  document.addEventListener("visibilitychange", () => {
    clearTimeout(hiding);
    if (document.hidden) hiding = setTimeout(leave, HIDDEN_MS);
    else if (wanted) ask();
  });

  return {
    start() {
      wanted = true;
      ask();
    },
    stop() {
      wanted = false;
      leave();
    },
    replicas(placements) {
      nodes = new Map(placements.map(({ replica, node }) => [replica, node]));
      arrange();
    },
  };
}
