// The built-in functions: one press deploys one and leads to its page, where the example runs.

import "../shell.js";
import { $, h, list, say, set, withCode } from "../dom.js";
import { on } from "../live.js";
import { HOME, Refusal, deploymentOf, send, store } from "../api.js";
import { icon } from "../emblem.js";
import { runOnArrival } from "../first-run.js";
import { pageOf } from "../format.js";
import { passNotesOn } from "../functions/notes.js";
import { search } from "../search.js";
import { t } from "../texts.js";

const CATEGORIES = {
  text: t("store.text"), pictures: t("store.pictures"), numbers: t("store.numbers"), network: t("store.network"), machine: t("store.machine"), pages: t("store.pages"),
};

let entries = [];
let running = new Map();
let category = new URLSearchParams(location.search).get("category") ?? "";
const matches = search(show);

async function deploy(entry, button, problem) {
  set(button, "aria-busy", "true");
  button.disabled = true;
  say(problem, "");
  try {
    await passNotesOn(await send("POST", "/system/functions", deploymentOf(entry)));
    const fn = { namespace: HOME, name: entry.name };
    runOnArrival(fn);
    location.assign(pageOf(fn));
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    say(problem, error.message);
  } finally {
    button.disabled = false;
    set(button, "aria-busy", false);
  }
}

function card(entry) {
  const { title } = entry;
  const problem = h("p", { class: "problem", role: "alert" });
  const button = h("button", { type: "button", class: "primary", "aria-label": t("store.deploy_named", { title }), "data-needs": "change_functions" }, t("store.deploy"));
  button.addEventListener("click", () => deploy(entry, button, problem));
  const open = h("a", { class: "button", href: pageOf({ namespace: HOME, name: entry.name }), "aria-label": t("store.open_named", { title }) }, t("store.open"));
  const more = h("a", { class: "quiet", href: `/ui/deploy?store=${encodeURIComponent(entry.name)}`, "aria-label": t("store.customise_named", { title }), "data-needs": "change_functions" }, t("store.customise"));
  const state = h("span", { class: "status good" }, t("store.deployed"));
  const element = h("li", { class: "card entry", "data-name": entry.name },
    icon(entry, 40),
    h("div", { class: "words" }, h("h2", null, title, " ", h("code", null, entry.name), state), h("p", null, withCode(entry.description))),
    h("p", { class: "actions" }, button, open, more), problem);
  return {
    element,
    update() {
      const there = running.has(entry.name);
      button.hidden = there;
      open.hidden = !there;
      state.hidden = !there;
    },
  };
}

const showCards = list($("cards"), (entry) => entry.name, card);

function chips() {
  const used = Object.entries(CATEGORIES).filter(([name]) => entries.some((entry) => entry.category === name));
  $("categories").replaceChildren(...[["", t("store.all")], ...used].map(([name, title]) => h("button", {
    type: "button",
    "aria-pressed": String(name === category),
    onclick: (event) => {
      category = name;
      for (const chip of $("categories").children) set(chip, "aria-pressed", chip === event.currentTarget ? "true" : "false");
      show();
    },
  }, title)));
}

function show() {
  const found = entries.filter((entry) => (!category || entry.category === category)
    && matches(entry.name, entry.title, entry.description, CATEGORIES[entry.category] ?? ""));
  showCards(found);
  if (entries.length) say($("count"), found.length ? t("functions.count", { count: found.length }) : t("functions.not_found", { words: $("search").value.trim() }));
}

on("functions", (functions) => {
  running = new Map(functions.filter((fn) => fn.namespace === HOME).map((fn) => [fn.name, fn]));
  show();
});

try {
  entries = await store();
  if (!entries.length) say($("count"), t("store.empty"));
  chips();
  show();
} catch (error) {
  say($("count"), error.message);
}
