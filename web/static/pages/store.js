// The built-in functions and ready-made apps. One press deploys a function and leads to its page, where the example runs.

import "../shell.js";
import { $, h, list, say, set, withCode } from "../dom.js";
import { isStill, on } from "../live.js";
import { HOME, Refusal, deploymentOf, may, send, store } from "../api.js";
import { poll } from "../apps/view.js";
import { icon } from "../emblem.js";
import { runOnArrival } from "../first-run.js";
import { pageOf } from "../format.js";
import { passNotesOn } from "../functions/notes.js";
import { search } from "../search.js";
import { appCard, appEntries } from "../store/apps.js";
import { DEMOS, constraintsFor, demoDeployment } from "../store/demos.js";
import { t } from "../texts.js";

const CATEGORIES = {
  apps: t("apps.title"),
  text: t("store.text"), pictures: t("store.pictures"), numbers: t("store.numbers"), network: t("store.network"), machine: t("store.machine"), pages: t("store.pages"),
};

let entries = [];
let apps = [];
let running = new Map();
/** The constraints for demos, or null if no Pi can run them. */
let constraints = [];
let category = new URLSearchParams(location.search).get("category") ?? "";
const matches = search(show);

async function deploy(entry, button, problem, progress) {
  set(button, "aria-busy", "true");
  button.disabled = true;
  say(problem, "");
  try {
    say(progress, entry.packages ? t("store.downloading") : "");
    const deployment = entry.packages ? await demoDeployment(entry.name, constraints) : deploymentOf(entry);
    await passNotesOn(await send("POST", "/system/functions", deployment));
    const fn = { namespace: HOME, name: entry.name };
    runOnArrival(fn);
    location.assign(pageOf(fn));
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    say(problem, error.message);
  } finally {
    say(progress, "");
    button.disabled = false;
    set(button, "aria-busy", false);
  }
}

function card(entry) {
  const { title, packages } = entry;
  const needs = packages && h("p", { class: "needs" }, t("store.downloads", { packages }));
  const progress = h("p", { class: "needs", role: "status" });
  const misfit = h("p", { class: "problem small", hidden: true }, packages && t("store.needs_64_bits", { packages }));
  const problem = h("p", { class: "problem", role: "alert" });
  const button = h("button", { type: "button", class: "primary", "aria-label": t("store.deploy_named", { title }), "data-needs": "change_functions" }, t("store.deploy"));
  button.addEventListener("click", () => deploy(entry, button, problem, progress));
  const open = h("a", { class: "button", href: pageOf({ namespace: HOME, name: entry.name }), "aria-label": t("store.open_named", { title }) }, t("store.open"));
  const more = h("a", { class: "quiet", href: `/ui/deploy?store=${encodeURIComponent(entry.name)}`, "aria-label": t("store.customise_named", { title }), "data-needs": "change_functions" }, t("store.customise"));
  const state = h("span", { class: "status good" }, t("store.deployed"));
  const element = h("li", { class: "card entry", "data-name": entry.name },
    icon(entry, 40),
    h("div", { class: "words" }, h("h2", null, title, " ", h("code", null, entry.name), state), h("p", null, withCode(entry.description)), needs, packages && progress),
    h("p", { class: "actions" }, button, open, !packages && more), packages && misfit, problem);
  return {
    element,
    update() {
      const there = running.has(entry.name);
      misfit.hidden = there || !packages || constraints !== null;
      button.hidden = there || !misfit.hidden;
      open.hidden = !there;
      state.hidden = !there;
    },
  };
}

const isApp = (entry) => entry.category === "apps";
const showCards = list($("cards"), (entry) => `${entry.category}/${entry.name}`, (entry) => (isApp(entry) ? appCard(entry) : card(entry)));

function chips() {
  const used = Object.entries(CATEGORIES).filter(([name]) => (name === "apps" ? may("change_nodes") : entries.some((entry) => entry.category === name)));
  if (!used.some(([name]) => name === category)) category = "";
  $("categories").replaceChildren(...[["", t("store.all")], ...used].map(([name, title]) => h("button", {
    type: "button",
    value: name,
    "aria-pressed": String(name === category),
    onclick: (event) => {
      category = name;
      const address = new URL(location.href);
      if (name) address.searchParams.set("category", name);
      else address.searchParams.delete("category");
      history.replaceState(null, "", address);
      for (const chip of $("categories").children) set(chip, "aria-pressed", chip === event.currentTarget ? "true" : "false");
      show();
    },
  }, title)));
}

function show() {
  const found = [...entries, ...apps].filter((entry) => (!category || entry.category === category)
    && matches(entry.name, entry.title, entry.description, CATEGORIES[entry.category] ?? ""));
  showCards(found);
  if (!(category === "apps" ? apps : entries).length) return;
  const appCount = found.filter(isApp).length;
  const counts = [found.length > appCount && t("functions.count", { count: found.length - appCount }), appCount && t("store.app_count", { count: appCount })];
  say($("count"), counts.filter(Boolean).join(", ") || t("functions.not_found", { words: $("search").value.trim() }));
}

on("functions", (functions) => {
  running = new Map(functions.filter((fn) => fn.namespace === HOME).map((fn) => [fn.name, fn]));
  show();
});

on("nodes", (nodes) => {
  constraints = constraintsFor(nodes);
  show();
});

try {
  entries = await store();
  if (!entries.length) say($("count"), t("store.empty"));
  else entries = [...entries, ...DEMOS];
  chips();
  show();
} catch (error) {
  say($("count"), error.message);
}

if (may("change_nodes")) {
  poll(async () => {
    // Only a leader knows the apps' state, and the page already says that there is none.
    if (isStill() || "stale" in document.body.dataset) return;
    apps = await appEntries();
    show();
  }, $("apps-problem"));
}
