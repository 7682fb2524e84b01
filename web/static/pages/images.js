// What images there are, which nodes hold them, which functions use them; uploads and builds of others.

import "../shell.js";
import { $, h, list, notify, say, set } from "../dom.js";
import { on } from "../live.js";
import { Refusal, accepted, get, send, upload } from "../api.js";
import { buildForm } from "../build.js";
import { showDamagedImages } from "../damaged-images.js";
import { bytes } from "../format.js";
import { search } from "../search.js";
import { sure } from "../sure.js";
import { t } from "../texts.js";

/** The number of functions that are named as users of an image. A class has hundreds on the same runtime. */
const MOST_NAMED = 5;

let images = null;
const matches = search(show);

function row(image) {
  const size = h("b");
  const nodes = h("b");
  const holders = h("span", { class: "faint" });
  const built = h("span", { class: "status" });
  const use = h("span", { class: "sentence" });
  const platforms = h("span", { class: "faint small" });
  const problem = h("span", { class: "problem", role: "alert" });
  const remove = h("button", { type: "button", "data-needs": "change_images", "aria-label": t("images.remove_named", { name: image.name }) }, t("images.remove"));
  const deploy = h("a", { class: "button", href: `/ui/deploy?image=${encodeURIComponent(image.name)}`, "aria-label": t("images.deploy_named", { name: image.name }) }, t("images.deploy"));
  // Asked twice, since an image that came by hand cannot be fetched again.
  sure(remove, t("images.remove_sure"), async () => {
    try {
      await send("DELETE", `/api/v1/images?name=${encodeURIComponent(image.name)}`);
      notify(t("images.removed", { name: image.name }));
      await load();
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      say(problem, error.message);
    }
  });
  const element = h("li", null, h("div", { class: "row" },
    h("span", { class: "who" }, h("span", { class: "name" }, h("b", null, image.name), built), use, platforms, problem),
    h("span", { class: "cells" }, h("span", { class: "cell" }, size, h("span", { class: "faint" }, t("images.size"))), h("span", { class: "cell" }, nodes, holders)),
    h("span", { class: "line" }, deploy, remove)));
  return {
    element,
    update(now) {
      say(size, bytes(now.size_bytes));
      say(nodes, now.nodes.length);
      say(holders, t("images.holders", { count: now.nodes.length }));
      set(nodes, "title", now.nodes.join(", "));
      say(built, now.built_in ? t("images.built_in") : "");
      set(built, "class", now.built_in ? "status rest" : "");
      const users = { names: now.used_by.join(", "), count: now.used_by.length };
      say(use, users.count > MOST_NAMED ? t("images.used_by_many", users) : users.count ? t("images.used_by", users) : t("images.unused"));
      say(platforms, `${now.platforms.join(", ")} · ${now.nodes.join(", ")}`);
      remove.hidden = now.built_in || now.used_by.length > 0;
    },
  };
}

const showRows = list($("list"), (image) => `${image.name} ${image.digest}`, row);

function show() {
  if (!images) return;
  const found = images.filter((image) => matches(image.name, image.used_by.join(" "), image.nodes.join(" "), image.platforms.join(" ")));
  showRows(found);
  say($("count"), images.length === 0 ? t("images.none") : t("images.count", { count: found.length }));
}

async function load() {
  try {
    // Those that somebody brought first, then those in use, then what is always there.
    const order = (image) => (image.built_in ? 2 : 0) + (image.used_by.length ? 0 : 1);
    images = (await get("/api/v1/images")).sort((a, b) => order(a) - order(b) || (a.name < b.name ? -1 : 1));
    show();
  } catch (error) {
    say($("count"), error.message);
  }
}

const showProgress = ({ loaded, total }) => say($("pushed"), t("images.progress", { percent: Math.round((loaded / total) * 100), size: bytes(total) }));
const push = (file) => upload("/api/v1/images", file, "application/x-tar", showProgress).catch(() => { throw new Refusal(0, t("images.lost")); });

$("push").addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = $("push");
  const button = form.querySelector("button");
  if (button.hasAttribute("aria-busy")) return;
  set(button, "aria-busy", true);
  say($("push-problem"), "");
  say($("pushed"), t("images.uploading"));
  try {
    const { images: names, node } = await (await accepted(await push(form.elements.file.files[0]))).json();
    say($("pushed"), t("images.uploaded", { count: names.length, names: names.join(", "), node }));
    form.reset();
    await load();
  } catch (error) {
    say($("pushed"), "");
    if (!(error instanceof Refusal)) throw error;
    say($("push-problem"), error.message);
  } finally {
    set(button, "aria-busy", null);
  }
});

buildForm($("build"), { state: $("built"), problem: $("build-problem"), log: $("log") }, load);
showDamagedImages();

// Nodes take images up as replicas start: looked again whenever functions change.
let known = null;
on("functions", (functions) => {
  const now = functions.map((fn) => `${fn.image} ${fn.nodes}`).join();
  if (now !== known) load();
  known = now;
});
