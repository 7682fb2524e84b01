// Announces the tasks and programs that the teacher hands out while a pupil is in the editor.

import { get } from "../api.js";
import { h } from "../dom.js";
import { pageOf } from "../format.js";
import { on } from "../live.js";
import { t } from "../texts.js";
import { apiOf, part } from "./page.js";

/**
 * Runs the announcement. Returns a function that takes the names of the class's tasks, oldest first.
 * @param {import("./page.js").Page} page
 */
export function handouts({ fn, drafted }) {
  const { namespace } = fn;
  const notice = h("p", { id: "handout", class: "line", hidden: true });
  /** @type {string[] | undefined} */
  let names;
  /** @type {string[] | undefined} */
  let tasks;
  let announced = "";

  const editorOf = (/** @type {string} */ name) => `${pageOf({ namespace, name })}/code`;

  /** @param {string} name */
  function titleOf(name) {
    if (!tasks?.includes(name)) return name;
    return get(`${apiOf({ namespace, name })}/task`).then(({ title }) => title, () => name);
  }

  /** @param {string} name */
  async function announce(name) {
    if (name === fn.name || !names?.includes(name)) return;
    announced = name;
    const title = await titleOf(name);
    if (announced !== name) return;
    notice.replaceChildren(
      h("b", null, tasks?.includes(name) ? t("classroom.new_task", { title }) : t("classroom.new_program", { title })),
      h("a", { id: "open-handout", class: "button primary", href: editorOf(name) }, t("classroom.open")),
      h("button", { type: "button", class: "quiet", onclick: () => { notice.hidden = true; } }, t("classroom.later")));
    notice.hidden = false;
  }

  /** Announces a function unless the pupil has already worked on it. @param {string | undefined} name */
  async function announceIfUntouched(name) {
    if (!name || name === fn.name || !names?.includes(name) || drafted().includes(name)) return;
    /** @type {{ versions: { by: string }[] } | undefined} */
    const source = await get(`${apiOf({ namespace, name })}/source`).catch(() => undefined);
    if (source?.versions.every(({ by }) => by !== namespace)) await announce(name);
  }

  /** When the page opens, a pupil who has chosen a task is not sent to another one. */
  const waiting = () => (tasks?.includes(fn.name) ? undefined : tasks?.at(-1));

  part("#class-notices").append(notice);
  on("functions", (/** @type {{ name: string, namespace: string }[]} */ functions) => {
    const before = names;
    names = functions.filter((one) => one.namespace === namespace).map(({ name }) => name);
    if (!names.includes(announced)) notice.hidden = true;
    for (const name of before ? names.filter((one) => !before.includes(one)) : [waiting()]) announceIfUntouched(name);
  });

  return (/** @type {string[]} */ handedOut) => {
    const before = tasks;
    tasks = handedOut;
    const newest = tasks.at(-1);
    if (!before) announceIfUntouched(waiting());
    else if (newest && !before.includes(newest)) announce(newest);
  };
}
