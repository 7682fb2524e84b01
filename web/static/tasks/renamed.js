// Tells a pupil where their program has gone after a task took its name.

import { h } from "../dom.js";
import { pageOf } from "../format.js";
import { on } from "../live.js";
import { t } from "../texts.js";
import { part } from "./page.js";

/** @typedef {{ function?: string, text_i18n?: { id: string, args: Record<string, string> } }} Activity */

/** Shows a notice if the recent activity has such an event. @param {import("./page.js").Fn} fn */
export function announceRename(fn) {
  let isShown = false;
  on("activity", (/** @type {Activity[]} */ events) => {
    const event = events.find(
      (one) => one.function === `${fn.name}.${fn.namespace}` && one.text_i18n?.id === "tasks.program-renamed",
    );
    const renamed = event?.text_i18n?.args.new;
    if (isShown || !renamed) return;
    isShown = true;
    const notice = h(
      "p",
      { id: "renamed", class: "line" },
      t("classroom.renamed", { name: fn.name, renamed }),
      h("a", { class: "button", href: `${pageOf({ ...fn, name: renamed })}/code` }, t("classroom.open")),
      h("button", { type: "button", class: "quiet", onclick: () => notice.remove() }, t("classroom.later")),
    );
    part("#class-notices").append(notice);
  });
}
