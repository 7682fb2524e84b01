// The projector's captions, which explain what changed between two scenes.

import { $, h } from "./dom.js";
import { isOn } from "./show-boards.js";
import { t } from "./texts.js";

/**
 * @typedef {{ name: string, phase: string, leader: boolean, calls: number | null, replicas: { function: string, phase: string }[], more: number }} Pi
 * @typedef {{ pis: Pi[], functions: Record<string, { name: string, pupil: unknown, ready: number, wanted: number }> }} Scene
 */

const MOST_CAPTIONS = 4;
const SHOWN_MS = 120_000;

const captions = /** @type {HTMLElement} */ ($("captions"));
/** @type {Scene | undefined} */
let previous;
/** @type {string | undefined} */
let leader;
let wasStill = false;
/** For each lost Pi, the functions whose replicas have not all been replaced yet. @type {Map<string, string[]>} */
const moving = new Map();

/**
 * Adds a caption. It replaces an earlier one with the same `topic`.
 * @param {"good" | "bad" | "busy"} kind
 * @param {string} text
 * @param {string} [topic]
 */
export function caption(kind, text, topic = text) {
  [...captions.children].find((old) => old.getAttribute("data-topic") === topic)?.remove();
  // Names are kept in one piece, instead of breaking at their hyphens.
  const pieces = text.split(/(\S+-\S+)/).map((piece, at) => (at % 2 ? h("span", null, piece) : piece));
  const element = h("p", { class: kind, "data-topic": topic }, pieces);
  captions.prepend(element);
  captions.children[MOST_CAPTIONS]?.remove();
  setTimeout(() => element.remove(), SHOWN_MS);
}

/**
 * @param {Pi | undefined} before
 * @param {Pi} now
 */
function explainPi(before, now) {
  const pi = now.name;
  if (!before || before.phase === "joining") {
    if (isOn(now)) caption("good", t("show.joined", { pi }));
  } else if (isOn(before) && !isOn(now)) {
    const count = before.replicas.length + before.more;
    caption("bad", count ? t("show.lost_replicas", { pi, count }) : t("show.lost", { pi }));
    if (count) moving.set(pi, before.replicas.map((replica) => replica.function));
  } else if (!isOn(before) && isOn(now)) {
    moving.delete(pi);
    caption("good", t("show.returned", { pi }));
  }
}

/** @param {Scene} scene */
function explainRecovery({ pis, functions }) {
  for (const [pi, keys] of moving) {
    const hasReplicas = pis.some(({ name, replicas }) => name === pi && replicas.length > 0);
    if (hasReplicas || keys.some((key) => functions[key]?.ready < functions[key]?.wanted)) continue;
    moving.delete(pi);
    caption("good", t("show.recovered", { pi }));
  }
}

/**
 * @param {Scene} before
 * @param {Scene} now
 */
function explainScaling(before, now) {
  for (const [key, fn] of Object.entries(now.functions)) {
    const [from, count] = [before.functions[key]?.wanted ?? fn.wanted, fn.wanted];
    // A class's functions sleep, wake and start workers all the time, which would crowd out everything else.
    if (fn.pupil || from === count || Math.max(from, count) === 1) continue;
    const values = { name: fn.name, count };
    caption("busy", count > from ? t("show.scaling_up", values) : t("show.scaling_down", values), key);
  }
}

/**
 * Adds a caption for each change since the previous scene.
 * @param {Scene} scene
 * @param {boolean} isStill Whether too many controllers are off to elect a leader.
 */
export function showCaptions(scene, isStill) {
  // An election can end before the old leader is shown as lost. Wait for news of it, so that the cause is told first.
  const isUnexplained = scene.pis.some((pi) => pi.name === leader && isOn(pi) && pi.calls === null);
  const leading = isUnexplained ? undefined : scene.pis.find((pi) => pi.leader && isOn(pi))?.name;
  if (previous) {
    explainScaling(previous, scene);
    for (const pi of scene.pis) explainPi(previous.pis.find(({ name }) => name === pi.name), pi);
    if (leading && leading !== leader) caption("busy", t("show.new_leader", { pi: leading }), "leader");
    explainRecovery(scene);
  }
  if (isStill && !wasStill) caption("bad", t("show.no_leader"), "leader");
  previous = scene;
  leader = leading ?? (isStill ? undefined : leader);
  wasStill = isStill;
}
