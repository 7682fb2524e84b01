// One Pi on the overview: how it is, and what runs on it.

import { drawing, h, list, say, set } from "./dom.js";
import { send } from "./api.js";
import { isStill } from "./live.js";
import { bytes } from "./format.js";
import { byNode, dots, drawn } from "./dots.js";
import { about } from "./about.js";
import { light } from "./light.js";
import { manage } from "./manage.js";
import { t } from "./texts.js";

const CROWN = "M4 18h16M4 18L3 8l5 4 4-7 4 7 5-4-1 10";
const WARNING = "M12 4l9 16H3zM12 10v4M12 17v.1";
const HOT_C = 80;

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
async function replace(name, words) {
  try {
    await send("POST", `/api/v1/nodes/${encodeURIComponent(name)}/replace`);
  } catch (refusal) {
    say(words, refusal.message);
  }
}

/** `{ element, update({ node, common, functions }) }`; the warnings in `common` are left out. */
export function board({ node }) {
  const small = /zero/i.test(node.board);
  const name = h("h3", null, node.name);
  const phase = h("span", { class: "status" });
  const unheard = h("span", { class: "status unheard" }, t("pi.unknown"));
  const leader = h("span", { class: "leader" }, drawing(CROWN), t("pi.leader"));
  const size = h("p", { class: "faint" });
  const needed = h("p", { class: "keep-on" }, h("b", null, t("pi.keep_on")), " ", t("pi.is_needed"));
  const memory = bar(t("pi.ram"));
  const promised = bar(t("pi.reserved"));
  const load = bar(t("pi.load"));
  const heat = h("span", { class: "heat" });
  const replicas = h("ul", { class: "dots" });
  const none = h("p", { class: "faint none" });
  const warnings = h("ul", { class: "warnings" });
  const offered = h("span");
  const same = h("button", { onclick: () => replace(name.textContent, offered) });
  const offer = h("p", { class: "offer", "data-needs": "change_nodes" }, offered, " ", same);
  const lit = light();
  const told = about();
  const managed = manage();
  const picture = new URL(small ? "./board-zero.svg" : "./board.svg", import.meta.url);
  const element = h("li", { class: "board" },
    h("img", { src: picture.pathname, alt: "", width: 72, height: 48 }),
    h("div", { class: "who" }, h("div", { class: "name" }, name, leader, phase, unheard, lit.element), size, needed),
    h("div", { class: "gauges" }, memory.element, promised.element, load.element, heat),
    h("div", { class: "load" }, replicas, none),
    warnings,
    offer,
    h("div", { class: "extras" }, told.element, managed.element));
  const showDots = dots(replicas);
  const showWarnings = warningList(warnings);
  let asked;
  return {
    element,
    update({ node: now, common, functions }) {
      set(element, "class", `board ${now.phase}`);
      set(element, "id", `pi-${now.name}`);
      say(name, now.name);
      offer.hidden = !now.replaces;
      if (now.replaces !== asked) say(offered, t("pi.new_card", { name: now.replaces }));
      say(same, t("pi.restore_as", { name: now.replaces }));
      asked = now.replaces;
      leader.hidden = !now.leader;
      needed.hidden = !now.keep_on;
      lit.update(now);
      told.update(now);
      managed.update(now);
      const [words, kind] = now.power ? [ordered(now), "warn"] : PHASES[now.phase];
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
      const here = functions.flatMap((fn) => drawn(fn, byNode(fn.placements).get(now.name) ?? []));
      showDots(here);
      const away = isAway(now) && AWAY[now.power];
      const down = isStill() ? t("pi.unplugged") : t("pi.replicas_move");
      say(none, away || (here.length > 0 ? "" : { down, joining: t("pi.admitted") }[now.phase] ?? t("pi.no_replicas")));
    },
  };
}
