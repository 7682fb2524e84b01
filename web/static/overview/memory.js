// The uses of a Pi's memory, as a bar and a table.

import { h, list, say, useStyles } from "../dom.js";
import { DEFAULT_NAMESPACE, count, pageOf } from "../format.js";
import { t } from "../texts.js";

useStyles("overview/memory.css");

/** @typedef {{ name: string, part: string, bytes: number, requested_bytes?: number }} Holder */

const PARTS = {
  system: t("memory.system"),
  apps: t("memory.apps"),
  reserved: t("memory.reserved"),
  busy: t("memory.busy"),
  idle: t("memory.idle"),
  sandboxes: t("memory.sandboxes"),
  free: t("memory.free"),
};

/** @param {number} bytes */
const mebibytes = (bytes) => `${count(Math.round(bytes / (1 << 20)))}\u00a0MiB`;

/** @param {Holder} holder */
function amount({ bytes, requested_bytes: requested }) {
  const size = mebibytes(bytes);
  return requested === undefined ? size : t("memory.measured", { size, requested: mebibytes(requested) });
}

/** @param {Holder} holder */
function holderItem(holder) {
  const [name, namespace] = holder.name.split(".");
  const href = holder.part === "apps" ? `/ui/apps/${encodeURIComponent(holder.name)}` : pageOf({ name, namespace });
  const size = h("span", { class: "faint" });
  return {
    element: h("li", null, h("a", { href }, namespace === DEFAULT_NAMESPACE ? name : holder.name), " ", size),
    update: (/** @type {Holder} */ now) => say(size, amount(now)),
  };
}

/**
 * Fills `parent`, and returns a function that shows a node's details in it.
 * @param {HTMLElement} parent
 */
export function memoryUse(parent) {
  const rows = Object.entries(PARTS).map(([part, title]) => {
    const size = h("td");
    const holders = h("ul");
    return {
      part,
      size,
      segment: h("span", { "data-part": part }),
      element: h("tr", null, h("th", { scope: "row" }, h("span", { "data-part": part }), title), size, h("td", null, holders)),
      showHolders: list(holders, (/** @type {Holder} */ holder) => holder.name, holderItem),
    };
  });
  parent.replaceChildren(
    h("h4", null, t("memory.title")),
    h("div", { class: "segments", "aria-hidden": "true" }, rows.map((row) => row.segment)),
    h("table", { "aria-label": t("memory.title") }, h("tbody", null, rows.map((row) => row.element))),
    h("p", { class: "faint" }, t("memory.note")));

  return (/** @type {{ memory_use?: Record<string, number>, memory_holders?: Holder[] }} */ node) => {
    parent.hidden = !node.memory_use;
    for (const { part, size, segment, showHolders } of rows) {
      const bytes = node.memory_use?.[`${part}_bytes`] ?? 0;
      say(size, mebibytes(bytes));
      segment.hidden = bytes === 0;
      segment.style.flexGrow = String(bytes / (1 << 20));
      showHolders((node.memory_holders ?? []).filter((holder) => holder.part === part));
    }
  };
}
