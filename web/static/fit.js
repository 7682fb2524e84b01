// Asks the bramble's scheduler whether deployments would fit, before they are made, and says the answer in words.

import { h, say, set } from "./dom.js";
import { Refusal, imageOf, json, may, send, store } from "./api.js";
import { bytes } from "./format.js";
import { isStill } from "./live.js";
import { t } from "./texts.js";

/** Milliseconds after the last key until the bramble is asked, and between questions while nobody types. */
const AFTER_KEY = 300;
const AGAIN = 4000;

/** Built-in images that the store does not list. */
const RUNTIMES = ["bramble/python", "bramble/javascript", "bramble/shell"];

/** What would become of each of `functions`; `more` are the other members of the question. */
export async function ask(functions, more) {
  const answers = await json(await send("POST", "/api/v1/fit", { functions, ...more }));
  // Only the Pis themselves know which images are built in.
  for (const [at, { image }] of functions.entries()) {
    const [name] = image?.split(":") ?? [""];
    if (!name.startsWith("bramble/") || RUNTIMES.includes(name) || answers[at].problem) continue;
    if (!(await store()).some((entry) => imageOf(entry).split(":")[0] === name)) answers[at].problem = t("fit.not_built_in", { name });
  }
  return answers;
}

/** Whether all replicas have room. */
export const fits = (room) => room.replicas <= room.most;

function tooMany({ replicas, most, limit, nodes, memory_bytes: memory }) {
  if (limit === "maximum") return t("fit.maximum", { replicas, count: most });
  if (limit === "quota") return most ? t("fit.quota", { replicas, count: most }) : t("fit.no_quota");
  if (most) return t("fit.too_many", { replicas, count: most });
  const free = nodes.map((node) => node.free_bytes);
  if (free.includes(undefined)) return t("fit.nowhere");
  return t("fit.no_memory", { memory: bytes(memory), free: bytes(Math.max(...free)) });
}

/** What the number of replicas means. */
function number(room) {
  if (!fits(room)) return tooMany(room);
  return room.replicas ? t("fit.replicas", { count: room.replicas, most: room.most }) : t("fit.asleep");
}

/** Whether it fits, and on how many Pis. */
export function verdict(room) {
  if (!fits(room)) return tooMany(room);
  const [able, count] = [room.nodes.filter((node) => node.most).length, room.nodes.length];
  if (!able) return t("fit.nowhere");
  const where = able === count ? t("fit.everywhere", { count }) : t("fit.somewhere", { able, count });
  return room.replicas > 1 ? `${where} ${number(room)}` : where;
}

/**
 * Whether so many replicas of a deployment fit, or of the function `{ service, namespace }` as it is: `{ fits, most, words }`.
 * Throws a Refusal where the bramble does not answer.
 */
export async function fit(deployment, replicas) {
  const whole = Math.min(Math.max(Math.trunc(replicas) || 0, 0), Number.MAX_SAFE_INTEGER);
  const [{ room, problem, problem_i18n: id }] = await ask([deployment], { replicas: whole });
  if (!room) return { fits: false, most: 0, words: inWords(problem, id) };
  const words = room.replicas > whole && fits(room) ? t("fit.minimum", { count: room.replicas }) : number(room);
  return { fits: fits(room), most: room.most, words };
}

/** A message of the API without the prefix that OpenFaaS clients expect. */
export const inWords = (message, id) => (id?.id === "spec.validation-failed" ? message.replace(/^validation failed: /, "") : message);

/** The items of a list of all Pis: how much room each has, or why it has none. */
export const pis = (room) => room.nodes.map(({ name, most, reason, free_bytes: free }) => {
  let words = t("fit.room", { count: most });
  if (free !== undefined) words = t("fit.little_memory", { free: bytes(free) });
  else if (reason) words = reason;
  return h("li", { class: most ? "yes" : "no" }, h("b", null, name), " ", h("span", null, words));
});

/** Has `element` say `words`, in the look of `kind`: good, warn, bad or rest. */
export const judge = (element, kind, words) => set(say(element, words), "class", `verdict ${kind}`);

/**
 * Keeps what `place` says true while it is on the screen: Pis come and go, and others deploy. `find()` asks the bramble; `show` gets
 * its latest answer if that is another one, and `fail` the error. Answers a function to call when the question has changed.
 */
export function watch(place, { find, show, fail }) {
  let timer;
  let turn = 0;
  let shown;

  async function look(own) {
    if (place.offsetParent && !document.hidden && may("change_functions")) {
      try {
        if (isStill()) throw new Refusal(503, t("fit.still"));
        const found = await find();
        const text = JSON.stringify(found);
        if (own === turn && text !== shown) {
          shown = text;
          await show(found);
        }
      } catch (error) {
        shown = undefined;
        if (own === turn) fail(error);
      }
    }
    if (own === turn) timer = setTimeout(look, AGAIN, own);
  }

  function again(after = AFTER_KEY) {
    clearTimeout(timer);
    shown = undefined;
    turn += 1;
    timer = setTimeout(look, after, turn);
  }
  new IntersectionObserver((seen) => seen.at(-1).isIntersecting && again(0)).observe(place);
  return again;
}
