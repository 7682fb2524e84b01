// The Data tab: a searchable table of a function's key-value store, one page at a time.

import { Refusal, may } from "../api.js";
import { h, list, notify, say, set } from "../dom.js";
import { attempt } from "../form.js";
import { bytes } from "../format.js";
import { sure } from "../sure.js";
import { t } from "../texts.js";
import { storeClient } from "./client.js";
import { valueDialog } from "./dialog.js";
import { download, part } from "./elements.js";

/** @typedef {import("./client.js").Entry} Entry */

const PAGE_SIZE = 50;
/** Writes cause no events, so the tab polls while it is visible. */
const REFRESH_MS = 3000;
const SEARCH_DELAY_MS = 200;
/** The fraction of the storage from which the tab warns. */
const NEARLY_FULL = 0.9;

/**
 * @param {string} key
 * @param {{ open(key: string): void, remove(key: string): void }} actions
 */
function row(key, { open, remove }) {
  const [preview, size] = [h("td"), h("td", { class: "number faint" })];
  const [text, label] = may("change_functions") ? [t("data.edit"), t("data.edit_named", { key })] : [t("data.view"), t("data.view_named", { key })];
  const opener = h("button", { type: "button", class: "quiet open", "aria-label": label, onclick: () => open(key) }, text);
  const remover = h("button", { type: "button", class: "quiet delete", "aria-label": t("data.delete_named", { key }), "data-needs": "change_functions" }, t("data.delete"));
  sure(remover, t("data.delete_confirm"), () => remove(key));
  return {
    element: h("tr", { "data-key": key }, h("th", { scope: "row", title: key }, key), preview, size, h("td", { class: "actions" }, opener, remover)),
    update(/** @type {Entry} */ entry) {
      set(say(preview, entry.preview ?? t("data.binary")), "class", entry.preview === undefined ? "faint" : "value");
      say(size, bytes(entry.bytes));
    },
  };
}

/** @param {import("./client.js").Summary} summary */
function showUsage({ used_bytes: used, limit_bytes: limit, keys }) {
  const fraction = limit ? Math.min(1, used / limit) : 1;
  say(part("usage"), t("data.usage", { count: keys, used: bytes(used), limit: bytes(limit) }));
  part("bar").style.setProperty("--part", String(fraction));
  part("bar").classList.toggle("full", fraction >= NEARLY_FULL);
  part("full").hidden = fraction < NEARLY_FULL;
}

/**
 * Runs `data/panel.html`. Call `start` when the tab is shown, and `stop` when it is hidden.
 * @param {{ name: string, namespace: string }} fn
 */
export function dataPanel(fn) {
  const client = storeClient(fn);
  const search = /** @type {HTMLInputElement} */ (part("search"));
  const clearDialog = /** @type {HTMLDialogElement} */ (part("clear-dialog"));
  const openDialog = valueDialog(client, refresh);
  let offset = 0;
  let timer = 0;
  /** Identifies the latest request, so that a slow response to an earlier one is ignored. */
  let latest = 0;

  const showRows = list(part("rows"), (/** @type {Entry} */ { key }) => key, (/** @type {Entry} */ { key }) => row(key, { open, remove }));

  /** @param {string} key */
  function open(key) {
    attempt(async () => {
      const stored = await client.read(key);
      if (stored) return openDialog(key, stored);
      notify(t("data.gone", { key }), "bad");
      return refresh();
    });
  }

  /** @param {string} key */
  function remove(key) {
    attempt(async () => {
      await client.remove(key);
      await showChange(t("data.deleted", { key }));
    });
  }

  /**
   * Reports a deletion, and moves the focus away from the button that is about to disappear.
   * @param {string} notice
   */
  function showChange(notice) {
    notify(notice);
    part("title").focus({ preventScroll: true });
    return refresh();
  }

  /** @param {import("./client.js").Summary} summary */
  function show(summary) {
    const { keys, matches, entries } = summary;
    showUsage(summary);
    showRows(entries);
    part("table").hidden = matches === 0;
    part("empty").hidden = keys > 0;
    for (const name of ["search", "export", "danger"]) part(name).hidden = keys === 0;
    say(part("no-matches"), keys > 0 && matches === 0 ? t("data.no_matches", { search: search.value }) : "");
    part("pages").hidden = matches <= PAGE_SIZE;
    say(part("range"), t("data.range", { first: offset + 1, last: offset + entries.length, total: matches }));
    set(part("previous"), "aria-disabled", offset === 0 && "true");
    set(part("next"), "aria-disabled", offset + PAGE_SIZE >= matches && "true");
  }

  /** @param {number} delay */
  function refreshIn(delay) {
    stop();
    timer = setTimeout(() => (document.hidden ? refreshIn(REFRESH_MS) : refresh()), delay);
  }

  /** @returns {Promise<void>} */
  async function refresh() {
    stop();
    // The whole page is hidden while its function is not listed, and nothing calls `start` when it reappears.
    if (part("title").closest("[hidden]")) {
      refreshIn(REFRESH_MS);
      return;
    }
    const request = latest;
    try {
      const summary = await client.summary(search.value, offset, PAGE_SIZE);
      if (request !== latest) return;
      if (offset > 0 && offset >= summary.matches) {
        // Deletions have emptied this page.
        offset = Math.max(0, Math.ceil(summary.matches / PAGE_SIZE) - 1) * PAGE_SIZE;
        refreshIn(0);
        return;
      }
      show(summary);
      say(part("load-problem"), "");
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      if (request !== latest) return;
      say(part("load-problem"), error.message);
    }
    refreshIn(REFRESH_MS);
  }

  function stop() {
    clearTimeout(timer);
    latest += 1;
  }

  search.addEventListener("input", () => {
    offset = 0;
    refreshIn(SEARCH_DELAY_MS);
  });
  for (const [name, step] of Object.entries({ previous: -PAGE_SIZE, next: PAGE_SIZE })) {
    part(name).addEventListener("click", () => {
      if (part(name).hasAttribute("aria-disabled")) return;
      offset = Math.max(0, offset + step);
      refresh();
    });
  }
  part("add").addEventListener("click", () => openDialog());
  part("export").addEventListener("click", () => attempt(async () => download(await client.exportAll(), `${fn.name}-data.json`)));
  part("clear").addEventListener("click", () => clearDialog.showModal());
  part("clear-confirm").addEventListener("click", () => attempt(async () => {
    clearDialog.close();
    await client.clear();
    search.value = "";
    await showChange(t("data.cleared"));
  }));

  return { start: refresh, stop };
}
