// Updates of Bramble on all Pis.

import { $, h, list, notify, say } from "./dom.js";
import { Refusal, get, send } from "./api.js";
import { attempt, follower, sends } from "./form.js";
import { on } from "./live.js";
import { loads } from "./setting.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const PATH = "/api/v1/updates";

/** Milliseconds between two looks at an update that goes on. */
const PERIOD = 2000;

const showVersions = list($("update-versions"), ({ name }) => name, ({ name }) => {
  const version = h("span", { class: "faint" });
  return {
    element: h("li", { class: "line" }, h("b", null, name), version),
    update: (node) => say(version, node.system_version
      ? t("updates.with_system", { version: node.version, system: node.system_version, architecture: node.system_architecture })
      : node.version),
  };
});
const address = follower($("update-address").elements.address, "value");
let next;

/** Shows versions, and how an update goes; returns whether one does. */
async function show() {
  const updates = await get(PATH);
  const goesOn = updates.phase === "running";
  showVersions(updates.nodes);
  say($("update-state"), updates.sentences.join(" "));
  $("update-stop").hidden = !goesOn;
  $("update-stick").hidden = !updates.on_stick;
  $("update-fetch").disabled = !updates.address;
  address.hear(updates.address ?? "");
  return goesOn;
}

/** Shows that, again and again while an update goes on. */
async function look() {
  let goesOn;
  try {
    goesOn = await show();
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    // This page's own Pi gets the new version, too, and is back soon.
    goesOn = error.status === 0 || error.status >= 500;
  }
  clearTimeout(next);
  if (goesOn) next = setTimeout(look, PERIOD);
}

/** Has the bramble take a new version, and says so. */
async function begin(path, file) {
  say($("update-state"), t("updates.receiving"));
  try {
    const { version, system } = await (await send("POST", path, file)).json();
    notify(system ? t("updates.system_started", { version }) : t("updates.started", { version }));
  } finally {
    await look();
  }
}

sends($("update-file"), ({ file }) => begin(PATH, file.files[0]));
sends($("update-address"), async (fields) => {
  await send("PUT", `${PATH}/address`, { address: fields.address.value || undefined });
  notify(t("settings.saved"));
  await look();
});
$("update-fetch").addEventListener("click", () => attempt(() => begin(`${PATH}/fetch`)));
$("update-stick").firstElementChild.addEventListener("click", () => attempt(() => begin(`${PATH}/stick`)));
sure($("update-stop").firstElementChild, t("updates.stop_sure"), () => attempt(async () => {
  await send("DELETE", PATH);
  await look();
}));

loads($("updates"), async () => {
  await show();
  // An update that goes on, and a stick that was plugged in, are told there.
  on("activity", look);
});
