// The versions of a function's code: who saved each, when, and what it changed.

import { h, list } from "./dom.js";
import { get, send } from "./api.js";
import { bytes } from "./format.js";
import { LANGUAGE, t } from "./texts.js";

const LOOKS = { "+": "added", "-": "removed" };

/** The two lines with which each file of a difference begins; a changed line of code may begin with the same signs. */
const FILE = /^(--- .*\n\+\+\+ .*\n)(?=@@ )/m;

/** A unified difference, as the API has it. */
export const difference = (text) => h("pre", { class: "difference", tabindex: 0, role: "group", "aria-label": t("code.difference") },
  text.split(FILE).map((part, at) => (at % 2 ? h("b", null, part)
    : part.match(/[^\n]*\n?/g).map((line) => h("span", { class: LOOKS[line[0]] }, line)))));

/**
 * Keeps the list in `place`; `source()` is the address of the code, `takeBack(version)` makes one the newest again. Answers a
 * function that looks anew.
 */
export function versions(place, { source, locked, takeBack }) {
  const show = list(place, ({ version }) => version, ({ version, at, by, bytes: size }) => {
    const changes = h("div");
    const open = h("details", null, h("summary", null, t("code.changes")), changes);
    const back = h("button", { type: "button", "data-changes": true, onclick: () => takeBack(version) }, t("code.restore"));
    const element = h("li", null, h("p", { class: "line" }, h("b", null, new Date(at).toLocaleString(LANGUAGE)), t("activity.by", { user: by }), h("span", { class: "faint" }, bytes(size)), back), open);
    open.addEventListener("toggle", async () => {
      if (!open.open || changes.firstChild) return;
      try {
        const answer = await send("GET", `${source()}/${version}/changes`);
        changes.replaceChildren(difference(await answer.text()));
      } catch (error) {
        changes.replaceChildren(h("p", { class: "problem" }, error.message));
      }
    });
    return {
      element,
      update({ newest }) {
        back.hidden = locked || newest;
      },
    };
  });
  return async () => {
    const { versions: all } = await get(source());
    show(all.map((version, place) => ({ ...version, newest: place === 0 })));
  };
}
