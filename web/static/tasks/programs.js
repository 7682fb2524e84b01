// Lists a pupil's tasks and other programs in the editor, and announces those that the teacher hands out.

import { get } from "../api.js";
import { h, set } from "../dom.js";
import { pageOf } from "../format.js";
import { on } from "../live.js";
import { t } from "../texts.js";
import { apiOf, part } from "./page.js";

/**
 * Runs the menu and the announcement. Returns a function that takes the names of the class's tasks, oldest first.
 * @param {import("./page.js").Page} page
 */
export function ownPrograms({ fn, drafted }) {
  const { namespace } = fn;
  const menu = /** @type {HTMLDetailsElement} */ (part("#programs"));
  const notice = h("p", { id: "handout", class: "line", hidden: true });
  /** @type {string[] | undefined} */
  let names;
  /** @type {string[] | undefined} */
  let tasks;
  /** The tasks' titles, by name. @type {Map<string, Promise<string>>} */
  const titles = new Map();
  let announced = "";

  const editorOf = (/** @type {string} */ name) => `${pageOf({ namespace, name })}/code`;

  /** @param {string} name */
  function titleOf(name) {
    if (!tasks?.includes(name)) return name;
    if (!titles.has(name)) titles.set(name, get(`${apiOf({ namespace, name })}/task`).then(({ title }) => title, () => name));
    return titles.get(name);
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

  async function showMenu() {
    const badge = (/** @type {string} */ name) => name !== fn.name && drafted().includes(name) && h("span", { class: "status busy" }, t("classroom.draft"));
    /** @type {(heading: string, members: string[]) => Promise<HTMLElement[]>} */
    async function group(heading, members) {
      const links = members.map(async (name) => set(h("a", { href: editorOf(name) }, await titleOf(name), badge(name)), "aria-current", name === fn.name && "page"));
      return members.length ? [h("h2", null, heading), ...await Promise.all(links)] : [];
    }
    const groups = await Promise.all([
      group(t("classroom.tasks"), tasks?.filter((name) => names?.includes(name)).reverse() ?? []),
      group(t("classroom.other_programs"), names?.filter((name) => !tasks?.includes(name)) ?? []),
    ]);
    part("#program-list").replaceChildren(...groups.flat(), h("a", { href: "/ui/new" }, t("classroom.new"), badge("")));
  }

  part("#class-notices").append(notice);
  menu.addEventListener("toggle", () => menu.open && showMenu());
  if (menu.open) showMenu();
  for (const type of ["click", "focusin"]) addEventListener(type, ({ target }) => { menu.open &&= menu.contains(/** @type {Node} */ (target)); });
  menu.addEventListener("keydown", ({ key }) => {
    if (key !== "Escape") return;
    menu.open = false;
    part("#programs summary").focus();
  });
  on("functions", (/** @type {{ name: string, namespace: string }[]} */ functions) => {
    const before = names;
    names = functions.filter((one) => one.namespace === namespace).map(({ name }) => name);
    if (!names.includes(announced)) notice.hidden = true;
    if (menu.open && String(before) !== String(names)) showMenu();
    for (const name of before ? names.filter((one) => !before.includes(one)) : [tasks?.at(-1)]) announceIfUntouched(name);
  });

  return (/** @type {string[]} */ handedOut) => {
    const before = tasks;
    tasks = handedOut;
    const newest = tasks.at(-1);
    if (!before) announceIfUntouched(newest);
    else if (newest && !before.includes(newest)) announce(newest);
  };
}
