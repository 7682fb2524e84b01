// What happened, as a list: what, to which function and Pi, by whom, when.

import { drawing, h, list, say, sayWithCode, set } from "./dom.js";
import { DEFAULT_NAMESPACE, ago, pageOf, pageOfPi } from "./format.js";
import { onPupils, pupilName } from "./lessons/pupils.js";
import { on } from "./live.js";
import { LANGUAGE, t } from "./texts.js";

const PERSON = "M12 4a4 4 0 1 1 0 8 4 4 0 0 1 0-8zM5 20c0-4 3-6 7-6s7 2 7 6";
const BRAMBLE = "M6 6h12v12H6zM9 3v3M15 3v3M9 18v3M15 18v3M3 9h3M3 15h3M18 9h3M18 15h3";
const REFRESH_MS = 10_000;

/** Returns a function's name for display: with its pupil's name in a lesson, and without the default namespace. */
function functionName(full) {
  const [name, namespace] = full.split(".");
  const pupil = pupilName(namespace);
  if (pupil) return t("format.by_pupil", { name, pupil });
  return namespace === DEFAULT_NAMESPACE ? name : full;
}

/** The name of a function, which leads to it as long as it is in `existing`. */
function functionLink(full, existing) {
  const [name, namespace] = full.split(".");
  const element = h("a", { class: "function" });
  return { element, update: () => set(say(element, functionName(full)), "href", existing().has(full) && pageOf({ name, namespace })) };
}

/** Keeps events below `parent`; answers a function that takes them. */
export function events(parent) {
  let existing = new Set();
  const show = list(parent, (event) => event.key, (event) => {
    const when = h("time", { datetime: event.time, title: new Date(event.time).toLocaleString(LANGUAGE) });
    const own = event.actor === "bramble";
    const fn = event.function ? functionLink(event.function, () => existing) : null;
    const node = event.node ? h("a", { class: "node", href: pageOfPi(event.node) }, event.node) : null;
    const [text, actor] = [h("span", { class: "text" }), h("span")];
    const element = h("li", { class: own ? "own" : "person" }, drawing(own ? BRAMBLE : PERSON),
      text,
      h("span", { class: "faint" }, fn?.element, node, h("span", null, actor, " · ", when)));
    return {
      element,
      update() {
        const named = fn ? event.text.replace(event.function, () => functionName(event.function)) : event.text;
        sayWithCode(text, named.replaceAll(`.${DEFAULT_NAMESPACE}`, ""));
        say(actor, own ? t("activity.automatically") : t("activity.by", { user: pupilName(event.actor) ?? event.actor }));
        say(when, ago(event.time));
        fn?.update();
      },
    };
  });
  let shown = [];
  const all = () => {
    const seen = new Map();
    show(shown.map((event) => {
      const key = JSON.stringify(event);
      const times = seen.get(key) ?? 0;
      seen.set(key, times + 1);
      return { ...event, key: `${key} ${times}` };
    }));
  };
  setInterval(all, REFRESH_MS);
  onPupils(all);
  on("functions", (functions) => {
    const now = new Set(functions.map(({ name, namespace }) => `${name}.${namespace}`));
    if ([...now].join() === [...existing].join()) return;
    existing = now;
    all();
  });
  return (events) => {
    shown = events;
    all();
  };
}
