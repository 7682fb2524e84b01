// A function's queued calls: a table that is read one page at a time, with bulk retry and delete.

import { Refusal, get, json, send } from "../api.js";
import { $, h, list, notify, say } from "../dom.js";
import { count } from "../format.js";
import { sure } from "../sure.js";
import { t } from "../texts.js";
import { callRow } from "./row.js";

/** @typedef {import("./row.js").Call} Call */
/** @typedef {import("./row.js").State} State */
/** @typedef {Record<State, number>} Counts */

const PAGE_SIZE = 25;
const REFRESH_MS = 1000;

/**
 * The choices in the filter, with their labels.
 * @type {[State | "", (total: string) => string][]}
 */
const FILTERS = [
  ["", (total) => t("queue.filter_all", { total })],
  ["waiting", (total) => t("queue.filter_waiting", { total })],
  ["running", (total) => t("queue.filter_running", { total })],
  ["failed", (total) => t("queue.filter_failed", { total })],
];

/**
 * Returns the number of calls in a state, or in all states.
 * @param {Counts} counts
 * @param {State | ""} state
 */
const totalOf = (counts, state) => (state ? counts[state] : counts.waiting + counts.running + counts.failed);

/** @param {string} id */
const button = (id) => /** @type {HTMLButtonElement} */ ($(id));

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ ($(id));

/**
 * Fills the template queue/table.html. It is refreshed between `start` and `stop`.
 * @param {{ name: string, namespace: string }} fn
 */
export function queueTable({ name, namespace }) {
  const filter = /** @type {HTMLSelectElement} */ ($("queue-state"));
  const pageBox = /** @type {HTMLInputElement} */ ($("queue-page"));
  filter.append(...FILTERS.map(([value]) => h("option", { value })));

  /** @type {Call[]} */
  let calls = [];
  let total = 0;
  let offset = 0;
  /**
   * The selected calls on this page, or every call that matches the filter.
   * @type {Set<number> | "everything"}
   */
  let selected = new Set();
  let isShown = false;
  let isChanging = false;
  /** Counts the requests, so that a slow response does not replace a newer one. */
  let turns = 0;
  /** @type {number | undefined} */
  let timer;

  const state = () => /** @type {State | ""} */ (filter.value);
  const matching = () => ({ function: `${name}.${namespace}`, ...state() && { state: state() } });
  const numbers = () => calls.map((call) => call.number);
  const selection = {
    has: (/** @type {number} */ number) => selected === "everything" || selected.has(number),
    set: (/** @type {number} */ number, /** @type {boolean} */ isSelected) =>
      select(numbers().filter((other) => (other === number ? isSelected : selection.has(other)))),
  };
  const showRows = list($("queue-rows"), (/** @type {Call} */ call) => call.number, (/** @type {Call} */ call) => callRow(call.number, selection));

  /** @param {number[] | "everything"} chosen */
  function select(chosen) {
    selected = chosen === "everything" ? chosen : new Set(chosen);
    const size = selected === "everything" ? total : selected.size;
    showRows(calls);
    pageBox.checked = calls.length > 0 && size >= calls.length;
    pageBox.indeterminate = size > 0 && !pageBox.checked;
    say($("queue-selected"), size ? t("queue.selected", { total: count(size) }) : "");
    say($("queue-everything"), t("queue.select_all", { total: count(total) })).hidden = !pageBox.checked || size >= total;
    for (const id of ["queue-retry", "queue-delete"]) button(id).disabled = size === 0;
  }

  /** @param {Counts} counts */
  function show(counts) {
    const isEmpty = totalOf(counts, "") === 0;
    total = totalOf(counts, state());
    element("queue-empty").hidden = !isEmpty;
    element("queue-calls").hidden = isEmpty;
    FILTERS.forEach(([value, label], index) => say(filter.options[index], label(count(totalOf(counts, value)))));
    const range = { first: count(offset + 1), last: count(offset + calls.length), total: count(total) };
    say($("queue-range"), calls.length ? t("queue.range", range) : t("queue.no_match"));
    element("queue-pages").hidden = total <= PAGE_SIZE;
    button("queue-previous").disabled = offset === 0;
    button("queue-next").disabled = offset + PAGE_SIZE >= total;
    select(selected === "everything" && total > 0 ? selected : numbers().filter(selection.has));
  }

  async function load() {
    const turn = ++turns;
    clearTimeout(timer);
    try {
      const query = new URLSearchParams(matching());
      /** @type {Counts} */
      const counts = await get(`/api/v1/calls/count?${query}`);
      const lastPage = Math.max(0, Math.ceil(totalOf(counts, state()) / PAGE_SIZE) - 1);
      const start = Math.min(offset, lastPage * PAGE_SIZE);
      const page = await get(`/api/v1/calls?${query}&offset=${start}&limit=${PAGE_SIZE}`);
      if (turn !== turns) return;
      [calls, offset] = [page, start];
      say($("queue-problem"), "");
      show(counts);
    } catch (error) {
      if (turn !== turns) return;
      say($("queue-problem"), /** @type {Error} */ (error).message);
    }
    if (isShown && !document.hidden) timer = setTimeout(load, REFRESH_MS);
  }

  /** @param {number} start */
  function turnTo(start) {
    offset = Math.max(0, start);
    select([]);
    load();
  }

  /**
   * Retries or deletes the selected calls.
   * @param {"retry" | "delete"} action
   * @param {(result: { retried: number, deleted: number }) => string} describe
   */
  async function change(action, describe) {
    if (isChanging) return;
    isChanging = true;
    try {
      const body = selected === "everything" ? matching() : { numbers: [...selected] };
      notify(describe(await json(await send("POST", `/api/v1/calls/${action}`, body))));
      // The button is about to be disabled, which would lose the focus.
      pageBox.focus();
      select([]);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      notify(error.message, "bad");
    } finally {
      isChanging = false;
    }
    await load();
  }

  filter.addEventListener("change", () => turnTo(0));
  pageBox.addEventListener("change", () => select(pageBox.checked ? numbers() : []));
  button("queue-previous").addEventListener("click", () => turnTo(offset - PAGE_SIZE));
  button("queue-next").addEventListener("click", () => turnTo(offset + PAGE_SIZE));
  button("queue-everything").addEventListener("click", () => {
    select("everything");
    button("queue-retry").focus();
  });
  button("queue-retry").addEventListener("click", () => change("retry", ({ retried }) => t("queue.retried", { count: retried })));
  sure($("queue-delete"), t("queue.delete_sure"), () => change("delete", ({ deleted }) => t("queue.deleted", { count: deleted })));
  document.addEventListener("visibilitychange", () => isShown && !document.hidden && load());

  return {
    start() {
      isShown = true;
      load();
    },
    stop() {
      isShown = false;
      clearTimeout(timer);
    },
  };
}
