// Two people changed the same function: the second one is told who saved what, sees both, and chooses.

import { h } from "./dom.js";
import { HOME, send } from "./api.js";
import { ago } from "./format.js";
import { t } from "./texts.js";
import { difference } from "./versions.js";

/** Shows a pupil both programs in full, but only the files that differ. */
function forPupil({ mine, theirs }) {
  const names = Object.keys({ ...mine, ...theirs.files }).filter((name) => mine[name] !== theirs.files[name]);
  const program = (title, files) => h("div", null, h("h3", null, title),
    names.map((name) => [h("p", { class: "hint" }, name), h("pre", { class: "difference", tabindex: 0 }, files[name] ?? "")]));
  return {
    title: theirs.versions[0].by === HOME ? t("pupil_editor.clash_own") : t("pupil_editor.clash_teacher"),
    advice: t("pupil_editor.clash_choose"),
    labels: [t("pupil_editor.keep_this"), t("pupil_editor.use_other")],
    code: [h("div", { class: "both" }, program(t("pupil_editor.this_one"), mine), program(t("pupil_editor.other_one"), theirs.files))],
  };
}

async function forOwner({ source, version, theirs }) {
  const [{ by, at }] = theirs.versions;
  let changes;
  try {
    changes = await (await send("GET", `${source}/${theirs.version}/changes?since=${version}`)).text();
  } catch {
    // The version from which this person began is not kept any more: the whole text says it, too.
  }
  return {
    title: t("code.clash_title", { by }),
    advice: t("code.clash_choose", { when: ago(at) }),
    labels: [t("code.keep_mine"), t("code.take_theirs", { by })],
    code: [
      changes ? h("div", null, h("h3", null, t("code.clash_changes", { by })), difference(changes)) : "",
      h("details", { open: !changes }, h("summary", null, t("code.clash_all", { by })),
        Object.entries(theirs.files).map(([name, text]) => [h("h3", null, name), h("pre", { class: "difference", tabindex: 0 }, text)])),
    ],
  };
}

/**
 * Shows in `place` what somebody saved since `version`, which is where this person began. `theirs` is the answer of `source`, the
 * address of the code, and `mine` has the files in the editor.
 */
export async function clash(place, { isPupil, keepMine, takeTheirs, ...versions }) {
  const { title, advice, labels, code } = isPupil ? forPupil(versions) : await forOwner(versions);
  const choice = (words, act) => h("button", { type: "button", onclick: () => { place.hidden = true; act(); } }, words);
  place.replaceChildren(h("div", null, h("h2", null, title), h("p", null, advice)),
    h("p", { class: "line" }, choice(labels[0], keepMine), choice(labels[1], takeTheirs)), ...code);
  place.hidden = false;
  place.scrollTop = 0;
  place.focus();
}
