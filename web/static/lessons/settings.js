// A class's name, privacy and joining, and deleting it.

import { get } from "../api.js";
import { notify, say } from "../dom.js";
import { attempt, follower, sends } from "../form.js";
import { t } from "../texts.js";
import { shownClass } from "./classes.js";
import { changeClass, classPath, part, riskyButton } from "./parts.js";

const field = /** @type {HTMLInputElement} */ (part("rename").querySelector("input"));
const title = follower(field, "value");
sends(part("rename"), () => changeClass("PATCH", "", { title: field.value }));

const switches = /** @type {const} */ ([["private", "private"], ["joining-closed", "joining_closed"]]).map(([id, key]) => {
  const box = /** @type {HTMLInputElement} */ (part(id));
  let isSaving = false;
  function show() {
    if (!isSaving) box.checked = Boolean(shownClass()?.[key]);
  }
  box.addEventListener("change", async () => {
    isSaving = true;
    await attempt(() => changeClass("PATCH", "", { [key]: box.checked }));
    isSaving = false;
    show();
  });
  return show;
});

/** The class that was shown last. */
let shownCode = "";

/** @param {string} code */
function switchTo(code) {
  shownCode = code;
  field.value = "";
  title.hear("");
  /** @type {HTMLDetailsElement} */ (part("ending")).open = false;
  part("deletion").replaceChildren(riskyButton({ id: "remove", label: t("lessons.delete"), question: t("lessons.delete_sure") }, () => attempt(async () => {
    await changeClass("DELETE", "?work=remove");
    notify(t("lessons.deleted"));
    scrollTo(0, 0);
  })));
}

/** Mentions work that was kept when its lesson ended. */
async function showLeftovers() {
  const { length: count } = await get(classPath("/leftovers"));
  say(part("leftovers"), t("lessons.leftovers", { count })).hidden = !count;
}

/**
 * @param {import("./classes.js").Lesson} lesson
 * @param {number} functions The number of its pupils' functions.
 */
export function showSettings(lesson, functions) {
  if (lesson.code !== shownCode) {
    switchTo(lesson.code);
    showLeftovers();
  }
  title.hear(lesson.title);
  for (const show of switches) show();
  say(part("what-goes"), t("lessons.delete_hint", {
    title: lesson.title,
    pupils: t("lessons.joined", { count: Object.keys(lesson.pupils).length }),
    functions: t("functions.count", { count: functions }),
  }));
}

// Left-over work is given back in a pupil's dialog.
part("pupil").addEventListener("close", () => shownClass() && showLeftovers());
