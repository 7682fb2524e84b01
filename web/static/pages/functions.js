// All functions: how each stands and why.

import "../shell.js";
import { $, h, list, say, set } from "../dom.js";
import { on } from "../live.js";
import { DEFAULT_NAMESPACE, called, count, pageOf, rate, status } from "../format.js";
import { emblem } from "../emblem.js";
import { search } from "../search.js";
import { t } from "../texts.js";

let functions = null;
const matches = search(show);

function row(fn) {
  const dot = emblem(h("span", { class: "dot big", "aria-hidden": "true" }), fn);
  const words = h("span", { class: "status" });
  const sentence = h("span", { class: "sentence" });
  const image = h("code");
  const cells = [t("functions.replicas"), t("functions.calls"), t("functions.rate")].map((title) => {
    const value = h("b");
    return { value, cell: h("span", { class: "cell" }, value, h("span", { class: "faint" }, title)) };
  });
  const place = fn.pupil ? t("activity.by", { user: fn.pupil.name }) : t("functions.in", { namespace: fn.namespace });
  const namespace = fn.namespace === DEFAULT_NAMESPACE ? null : h("span", { class: "faint" }, place);
  const element = h("li", null, h("a", { class: "row", href: pageOf(fn) }, dot,
    h("span", { class: "who" }, h("span", { class: "name" }, h("b", null, fn.name), namespace, words), sentence, image),
    h("span", { class: "cells" }, cells.map(({ cell }) => cell))));
  return {
    element,
    update(now) {
      const [text, kind] = status(now.status);
      say(words, text);
      set(words, "class", `status ${kind}`);
      say(sentence, now.sentence);
      say(image, now.image);
      say(cells[0].value, `${now.ready}/${now.replicas ?? 0}`);
      say(cells[1].value, count(now.invocationCount));
      say(cells[2].value, rate(now.rate));
    },
  };
}

const showRows = list($("list"), (fn) => `${fn.namespace}/${fn.name}`, row);

function show() {
  if (!functions) return;
  const found = functions.filter((fn) => matches(called(fn), fn.namespace, fn.image, status(fn.status)[0], fn.sentence));
  showRows(found);
  $("newcomer").hidden = functions.length > 0;
  const all = { count: functions.length };
  say($("count"), found.length < functions.length ? t("functions.found", { ...all, found: found.length }) : functions.length ? t("functions.count", all) : "");
}

on("functions", (data) => { functions = data; show(); });
