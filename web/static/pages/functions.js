// All functions, with search, filters and sorting, as cards or as a compact table.

import "../shell.js";
import { $, list, say, set } from "../dom.js";
import { on } from "../live.js";
import { HOME } from "../api.js";
import { badgeOf, count } from "../format.js";
import { card, tableRow } from "../functions/rows.js";
import { allClasses, classOf } from "../lessons/classes.js";
import { closedFunctions } from "../lessons/closed.js";
import { pupilName } from "../lessons/pupils.js";
import { classScope } from "../lessons/scope.js";
import { choice } from "../lists/choice.js";
import { compare, sorter } from "../lists/sort.js";
import { steady } from "../lists/steady.js";
import { search } from "../search.js";
import { t } from "../texts.js";

/** Longer lists are shown as a table, unless the user has chosen cards. */
const MOST_CARDS = 12;
const WORST_FIRST = ["failing", "waiting", "partly_ready", "starting", "ready", "scaled_to_zero"];

const isMine = (fn) => fn.namespace === HOME;
const FILTERS = { "": () => true, mine: isMine, failing: (fn) => fn.status === "failing" || fn.falls_back };

const keyOf = (fn) => `${fn.namespace}/${fn.name}${fn.private ? " private" : ""}`;
const ascending = (valueOf) => (a, b) => (valueOf(a) ?? 0) - (valueOf(b) ?? 0);

let functions = null;
const matches = search(rearrange);
const inScope = classScope($("filters"), show);
const filter = choice("filter", Object.keys(FILTERS));
const view = choice("view", ["cards", "table"], { remember: true });
const sorted = sorter({
  owner: (a, b) => isMine(b) - isMine(a) || compare(a.owner, b.owner) || compare(a.name, b.name),
  name: (a, b) => compare(a.name, b.name),
  status: ascending((fn) => WORST_FIRST.indexOf(fn.falls_back ? "failing" : fn.status)),
  replicas: ascending((fn) => fn.ready),
  calls: ascending((fn) => fn.invocationCount),
  rate: ascending((fn) => fn.rate),
}, rearrange);

const views = [["cards", $("list"), card], ["table", $("rows"), tableRow]]
  .map(([name, parent, make]) => ({ name, showRows: list(parent, keyOf, make), order: steady(parent, keyOf, show) }));
/** The default view is decided once, so that it does not change while someone is using the page. */
let defaultView;

function show() {
  if (!functions) return;
  const closed = (allClasses() ?? []).filter(({ pupils }) => Object.keys(pupils).some((namespace) => inScope(namespace)))
    .flatMap((lesson) => closedFunctions(lesson, show));
  const all = [...functions.filter((fn) => inScope(fn.namespace, fn.pupil) && !classOf(fn.namespace)?.closed), ...closed.filter(Boolean)]
    .map((fn) => ({ ...fn, owner: pupilName(fn.namespace) ?? fn.pupil?.name ?? fn.namespace }));
  const chosen = filter.get() ?? "";
  const found = all.filter(FILTERS[chosen])
    .filter((fn) => matches(fn.name, fn.owner, fn.namespace, fn.image, badgeOf(fn)[0], fn.sentence, fn.error ?? ""));

  // The class's functions may still be on their way.
  if (!defaultView && (allClasses() ? closed.includes(undefined) : all.length < functions.length)) return;
  if (all.length) defaultView ??= all.length > MOST_CARDS ? "table" : "cards";
  const shown = view.get() ?? defaultView;
  for (const { name, showRows, order } of views) showRows(order.arrange(name === shown ? sorted(found) : []));
  $("table").hidden = shown !== "table" || !found.length;
  $("list").hidden = shown !== "cards" || !found.length;
  const isEmpty = !functions.length && !all.length && (allClasses()?.length ?? 0) < 2;
  $("unmatched").hidden = found.length > 0 || isEmpty;
  $("newcomer").hidden = !isEmpty;
  $("arrange").hidden = isEmpty;

  for (const button of $("views").children) set(button, "aria-pressed", String(button.value === shown));
  for (const button of $("filters").children) {
    set(button, "aria-pressed", String(button.value === chosen));
    say(button.lastElementChild, count(all.filter(FILTERS[button.value]).length));
  }
  const total = { count: all.length };
  say($("count"), found.length < all.length ? t("functions.found", { ...total, found: found.length }) : all.length ? t("functions.count", total) : "");
}

/** Shows the list in the order that the user has just asked for. */
function rearrange() {
  for (const { order } of views) order.reset();
  show();
  $("table").scrollTop = 0;
}

for (const [buttons, setting] of [[$("filters"), filter], [$("views"), view]]) {
  for (const button of buttons.children) {
    button.addEventListener("click", () => {
      setting.set(button.value);
      rearrange();
    });
  }
}

on("functions", (data) => { functions = data; show(); });
