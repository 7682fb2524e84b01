// Two people changed the same function: the second one is told who saved what, sees both, and chooses.

import { h } from "./dom.js";
import { send } from "./api.js";
import { ago } from "./format.js";
import { t } from "./texts.js";
import { difference } from "./versions.js";

/**
 * Shows in `place` what somebody saved since `version`, which is where this person began. `theirs` is the answer of `source`, the
 * address of the code.
 */
export async function clash(place, { source, version, theirs, keepMine, takeTheirs }) {
  const [{ by, at }] = theirs.versions;
  let changes;
  try {
    changes = await (await send("GET", `${source}/${theirs.version}/changes?since=${version}`)).text();
  } catch {
    // The version from which this person began is not kept any more: the whole text says it, too.
  }
  const choice = (words, act) => h("button", { type: "button", onclick: () => { place.hidden = true; act(); } }, words);
  place.replaceChildren(
    h("h2", null, t("code.clash_title", { by })),
    h("p", null, t("code.clash_choose", { when: ago(at) })),
    changes ? h("div", null, h("h3", null, t("code.clash_changes", { by })), difference(changes)) : "",
    h("details", { open: !changes }, h("summary", null, t("code.clash_all", { by })),
      Object.entries(theirs.files).map(([name, text]) => [h("h3", null, name), h("pre", { class: "difference", tabindex: 0 }, text)])),
    h("p", { class: "line" }, choice(t("code.keep_mine"), keepMine), choice(t("code.take_theirs", { by }), takeTheirs)));
  place.hidden = false;
  place.focus();
}
