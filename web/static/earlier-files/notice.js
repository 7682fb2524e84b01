// Tells the user that a function has earlier files, until they dismiss the notice, and offers the way to them.

import { get, may } from "../api.js";
import { h, say, sayWithCode } from "../dom.js";
import { shelf } from "../kept.js";
import { t } from "../texts.js";

/**
 * @typedef {{ id: number, at: string, by: string, cause: string, sentence: { text: string },
 *   files: Record<string, { bytes: number }>, absent: string[] }} FileSet
 */
/** @typedef {{ sets: FileSet[], removed_early: number }} Earlier */
/** @typedef {{ seen?: string[], run?: string }} Memory The dismissed sets, and a run's report that has not been dismissed. */

const memories = shelf("notice");

/** Uploads can add files to a set, and a new function of the same name can repeat an id. @param {FileSet} set */
const keyOf = ({ id, at, files }) => `${id} ${at} ${Object.keys(files).length}`;

/**
 * Creates the notice and the button, which the page must place. They are hidden until `refresh` finds something.
 * @param {{ name?: string, namespace?: string }} fn
 * @param {() => unknown} restored
 */
export function earlierFiles(fn, restored) {
  const about = () => `${fn.namespace}/${fn.name}`;
  const address = () => `/api/v1/functions/${about()}/earlier-files`;
  /** @type {Earlier} */
  let earlier = { sets: [], removed_early: 0 };
  /** @type {Memory} */
  let memory = memories.read(about()) ?? {};
  let requests = 0;

  const words = h("span", { role: "status" });
  const show = h("button", { type: "button", id: "show-earlier-files", onclick: open }, t("earlier_files.show"));
  const notice = h("div", { id: "files-notice", class: "line", hidden: true }, words, show,
    h("button", { type: "button", class: "quiet", onclick: dismiss }, t("earlier_files.dismiss")));
  const button = h("button", { type: "button", id: "open-earlier-files", hidden: true, onclick: open });

  function draw() {
    const unseen = earlier.sets.find((set) => set.cause !== "restore" && !memory.seen?.includes(keyOf(set)));
    const text = [memory.run && t("earlier_files.run", { report: memory.run }), unseen?.sentence.text].filter(Boolean).join(" ");
    notice.hidden = !text;
    sayWithCode(words, text);
    show.hidden = !unseen;
    say(button, t("earlier_files.open", { number: earlier.sets.length })).hidden = earlier.sets.length === 0;
  }

  /** @param {Memory} next */
  function remember(next) {
    memory = next;
    memories.write(about(), memory);
    draw();
  }

  function dismiss() {
    remember({ seen: earlier.sets.map(keyOf) });
  }

  async function refresh() {
    if (!fn.name || !may("change_functions")) return earlier;
    requests += 1;
    const request = requests;
    /** @type {Earlier} */
    const found = await get(address()).catch(() => earlier);
    if (request === requests) earlier = found;
    draw();
    return found;
  }

  async function open() {
    const { showSets } = await import("./dialog.js");
    await showSets(address(), refresh, async () => {
      dismiss();
      await refresh();
      return restored();
    });
  }

  return {
    notice,
    button,
    refresh,
    /** Call this when a run starts, and its result when it ends. Keeps a report about files that left no set behind. */
    watchRun() {
      const before = earlier.sets.map(keyOf);
      return async (/** @type {import("../console/run.js").Exit} */ { error, version }) => {
        if (!error || !(version || /"id":"[^"]*file/.test(JSON.stringify(error)))) return;
        const { sets } = await refresh();
        if (sets.every((set) => before.includes(keyOf(set)))) remember({ ...memory, run: error.text });
      };
    },
  };
}
