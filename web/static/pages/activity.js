// What happened, the newest first.

import "../shell.js";
import { $, say } from "../dom.js";
import { on } from "../live.js";
import { get } from "../api.js";
import { events } from "../events.js";
import { pupilName } from "../lessons/pupils.js";
import { classScope } from "../lessons/scope.js";
import { translateEvents } from "../messages.js";
import { search } from "../search.js";
import { t } from "../texts.js";

/** More than a bramble keeps. */
const ALL = 1000;

/** The newest events, which come by themselves. */
let newest = null;
/** All events up to some moment, once somebody wants the older ones or searches. */
let whole = null;
let asking = false;
/** Counts the lists received, so that one that waited for its translations does not replace a newer one. */
let turns = 0;
const matches = search(show);
const inScope = classScope($("search").parentElement, show);
const showEvents = events($("events"));

const keyOf = ({ time, text }) => `${time} ${text}`;
const namesIn = (event) => [event.actor, event.function?.split(".")[1]];
const pupilsOf = (event) => namesIn(event).map((name) => pupilName(name) ?? "");

/** Asks for all events. */
async function ask() {
  if (asking) return;
  asking = true;
  try {
    whole = await translateEvents(await get(`/api/v1/activity?limit=${ALL}`));
    show();
  } catch (error) {
    say($("count"), error.message);
  } finally {
    asking = false;
  }
}

function show() {
  if (!newest) return;
  const words = $("search").value.trim();
  const known = new Set(whole?.map(keyOf));
  const later = newest.filter((event) => !known.has(keyOf(event)));
  // Where the two do not meet, events between them are missing.
  if ((words || whole) && later.length > 0 && later.length === newest.length) ask();
  const found = [...later, ...whole ?? []].filter((event) => namesIn(event).every((name) => inScope(name)))
    .filter((event) => matches(event.actor, event.function ?? "", event.node ?? "", event.text, ...pupilsOf(event)));
  showEvents(found);
  $("more").hidden = whole !== null;
  say($("count"), found.length ? t("activity.count", { count: found.length }) : words ? t("functions.not_found", { words }) : t("activity.none"));
}

$("more").addEventListener("click", ask);

on("activity", async (data) => {
  const turn = ++turns;
  const translated = await translateEvents(data);
  if (turn !== turns) return;
  newest = translated;
  show();
});
