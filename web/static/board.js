// One Pi on the overview: how it is, and what runs on it.

import { drawing, h, list, say, set } from "./dom.js";
import { send } from "./api.js";
import { isStill } from "./live.js";
import { bytes, pageOfReplacement } from "./format.js";
import { dots } from "./dots.js";
import { about } from "./about.js";
import { light } from "./light.js";
import { manage } from "./manage.js";
import { t } from "./texts.js";

const CROWN = "M4 18h16M4 18L3 8l5 4 4-7 4 7 5-4-1 10";
const WARNING = "M12 4l9 16H3zM12 10v4M12 17v.1";
const HOT_C = 80;
/** The number of replicas shown until the user asks for all, which fill about one line. */
const FIRST_DOTS = 12;

const PHASES = { up: [t("pi.up"), "good"], down: [t("pi.down"), "bad"], joining: [t("pi.joining"), "busy"], cordoned: [t("pi.cordoned"), "warn"] };

const clockButton = () => h("button", {
  type: "button",
  class: "set-clocks",
  "data-needs": "change_nodes",
  onclick: async () => (await import("./clock.js")).setClocks(),
}, t("settings.set_clocks"));

/** Returns a function that shows some of a node's warnings in `parent`. Unchanged items are reused, so a button keeps its focus. */
export function warningList(parent, label = (text) => text) {
  const show = list(parent, ({ text }) => text, ({ text, code }) => ({
    element: h("li", null, drawing(WARNING), h("span", null, label(text), code === "clock-not-set" && [" ", clockButton()])),
  }));
  // A node's warnings start with its problems, in the same order.
  return (node, texts) => show(texts.map((text) => ({ text, code: node.problems?.[node.warnings.indexOf(text)]?.code })));
}

/** Whether nothing is heard of a node. */
export const isAway = (node) => node.phase === "down" || node.phase === "joining";

/** What is said of a Pi that is away because it was told so. */
const AWAY = { shutdown: t("pi.safe_to_unplug"), reboot: t("pi.is_restarting") };

/** What a Pi does that was told to restart or to shut down. */
const ordered = (node) => (node.power === "reboot" ? t("pi.restarting") : isAway(node) ? t("pi.off") : t("pi.shutting_down"));

/** Returns the text and the style of a node's badge. */
export const phaseOf = (node) => (node.power ? [ordered(node), "warn"] : PHASES[node.phase]);

const isFailing = ({ fn, phase }) => Number(!fn.pupil && (phase === "failing" || fn.status === "failing"));

/** A bar with its words: `{ element, show(part, words) }`. */
function bar(title) {
  const words = h("span", { class: "value" });
  const filled = h("span", { class: "filled" });
  const element = h("div", { class: "bar" }, h("span", { class: "name" }, title), h("span", { class: "track", "aria-hidden": "true" }, filled), words);
  return {
    element,
    show(part, text, full) {
      filled.style.setProperty("--part", String(Math.max(0, Math.min(1, part || 0))));
      set(filled, "class", full ? "filled full" : "filled");
      say(words, text);
    },
  };
}

/** Has a node go on as the one that it was before its card was flashed anew; `words` say what stands in the way. */
async function replace(name, old, words) {
  try {
    if (await (await import("./replace/model.js")).guideIfNeeded(old)) return;
    await send("POST", `/api/v1/nodes/${encodeURIComponent(name)}/replace`);
  } catch (refusal) {
    say(words, refusal.message);
  }
}

/** `{ element, update({ node, common, here }) }`; the warnings in `common` are left out. `here` has a dot for each replica. */
export function board({ node }) {
  const small = /zero/i.test(node.board);
  const name = h("h3", null, node.name);
  const phase = h("span", { class: "status" });
  const unheard = h("span", { class: "status unheard" }, t("pi.unknown"));
  const leader = h("span", { class: "leader" }, drawing(CROWN), h("button", { type: "button", class: "term", "data-term": "leader" }, t("pi.leader")));
  const size = h("p", { class: "faint" });
  const needed = h("p", { class: "keep-on" }, h("b", null, t("pi.keep_on")), " ", t("pi.is_needed"));
  const memory = bar(t("pi.ram"));
  const promised = bar(t("pi.allocated"));
  promised.element.classList.add("reserved");
  const load = bar(t("pi.load"));
  const heat = h("span", { class: "heat" });
  const replicas = h("ul", { class: "dots" });
  const none = h("p", { class: "faint none" });
  const rest = h("button", { type: "button", class: "quiet", onclick: () => { showsAll = !showsAll; showReplicas(); } });
  const expand = h("button", { type: "button", class: "expand", onclick: () => setExpanded(!isExpanded) });
  const warnings = h("ul", { class: "warnings" });
  const offered = h("span");
  const same = h("button", { onclick: () => replace(name.textContent, asked, offered) });
  const offer = h("p", { class: "offer", "data-needs": "change_nodes" }, offered, " ", same);
  const replacement = h("a", { "data-needs": "change_nodes" }, t("replace.link"));
  const lit = light();
  const told = about();
  const managed = manage();
  const picture = new URL(small ? "./board-zero.svg" : "./board.svg", import.meta.url);
  const element = h("li", { class: "board" },
    h("img", { src: picture.pathname, alt: "", width: 72, height: 48 }),
    h("div", { class: "who" }, h("div", { class: "name" }, name, leader, phase, unheard, lit.element, expand), size, needed),
    h("div", { class: "gauges" }, load.element, memory.element, promised.element, heat),
    warnings,
    offer,
    h("div", { class: "below" }, h("div", { class: "load" }, replicas, rest, none, replacement), h("div", { class: "extras" }, told.element, managed.element)));
  const showDots = dots(replicas);
  const showWarnings = warningList(warnings);
  let asked;
  let all = [];
  let showsAll = false;
  let isExpanded;

  function showReplicas() {
    showDots(showsAll || all.length <= FIRST_DOTS ? all : [...all].sort((a, b) => isFailing(b) - isFailing(a)).slice(0, FIRST_DOTS));
    say(rest, showsAll ? t("pi.fewer") : t("pi.more", { count: all.length - FIRST_DOTS })).hidden = all.length <= FIRST_DOTS;
  }

  /** Has an effect only in the compact view. */
  function setExpanded(is) {
    isExpanded = is;
    element.classList.toggle("expanded", is);
    say(expand, is ? t("pi.collapse") : "");
    set(set(expand, "aria-expanded", String(is)), "aria-label", is ? null : t("pi.expand", { name: name.textContent }));
  }

  return {
    element,
    update({ node: now, common, here }) {
      set(element, "class", `board ${now.phase}`);
      set(element, "id", `pi-${now.name}`);
      say(name, now.name);
      setExpanded(isExpanded ?? location.hash === `#${element.id}`);
      offer.hidden = !now.replaces;
      if (now.replaces !== asked) say(offered, t("pi.new_card", { name: now.replaces }));
      say(same, t("pi.restore_as", { name: now.replaces }));
      asked = now.replaces;
      set(replacement, "href", pageOfReplacement(now.name)).hidden = now.phase !== "down" || isStill();
      leader.hidden = !now.leader;
      needed.hidden = !now.keep_on;
      lit.update(now);
      told.update(now);
      managed.update(now);
      const [words, kind] = phaseOf(now);
      set(say(phase, words), "class", `status ${kind}`);
      say(size, `${now.board.replace("Raspberry ", "")} · ${bytes(now.memory_bytes)} · ${t("pi.cores", { count: now.cores })}`);
      const heard = now.memory_available_bytes !== undefined && !isAway(now);
      const used = now.memory_bytes - (now.memory_available_bytes ?? 0);
      const part = heard ? used / now.memory_bytes : 0;
      memory.show(part, heard ? `${Math.round(part * 100)} %` : "–", part > 0.9);
      const room = now.memory_for_replicas_bytes;
      const mebibytes = (amount) => Math.round(amount / (1 << 20));
      promised.show(now.memory_requested_bytes / room, t("pi.reserved_of", { some: mebibytes(now.memory_requested_bytes), all: mebibytes(room) }));
      const busy = (now.load ?? 0) / Math.max(1, now.cores);
      load.show(busy, now.load === null || now.load === undefined || isAway(now) ? "–" : `${Math.round(Math.min(1, busy) * 100)} %`, busy > 1);
      const hot = now.temperature_c;
      heat.hidden = hot === undefined || hot === null;
      say(heat, heat.hidden ? "" : `${Math.round(hot)} °C`);
      set(heat, "class", hot >= HOT_C ? "heat hot" : "heat");
      showWarnings(now, now.warnings.filter((text) => !common.includes(text)));
      all = here;
      showReplicas();
      const away = isAway(now) && AWAY[now.power];
      const down = isStill() ? t("pi.unplugged") : t("pi.replicas_move");
      const empty = now.replicas > 0 ? t("pi.others_replicas") : t("pi.no_replicas");
      say(none, away || (here.length > 0 ? "" : { down, joining: t("pi.admitted") }[now.phase] ?? empty));
    },
  };
}
