// The settings for Python packages: the stored wheels, and the indexes that others are downloaded from.

import { $, h, notify, say } from "./dom.js";
import { get, send } from "./api.js";
import { attempt, sends } from "./form.js";
import { bytes } from "./format.js";
import { loads, saves } from "./setting.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

/** @typedef {{ file: string, size_bytes: number, uploaded: boolean, used_by: string[] }} Wheel */

const WHEELS = "/api/v1/packages/wheels";
const INDEX = "/api/v1/packages/index";

const uploadForm = /** @type {HTMLFormElement} */ ($("wheel-upload"));
const indexForm = /** @type {HTMLFormElement} */ ($("package-index"));
const addresses = /** @type {HTMLTextAreaElement} */ ($("index-urls"));

/** @param {Wheel} wheel */
function row({ file, size_bytes: size, uploaded, used_by: users }) {
  const remove = h("button", { type: "button", "aria-label": t("packages.remove_named", { file }) }, t("packages.remove"));
  sure(remove, t("packages.remove_sure"), () => attempt(async () => {
    await send("DELETE", `${WHEELS}/${encodeURIComponent(file)}`);
    notify(t("packages.removed", { file }));
    await showWheels();
  }));
  const facts = [
    bytes(size),
    uploaded ? t("packages.uploaded") : t("packages.downloaded"),
    users.length ? t("packages.used_by", { count: users.length }) : t("packages.unused"),
  ];
  return h("li", { class: "row" },
    h("span", { class: "who" }, h("span", { class: "wheel" }, file), h("span", { class: "faint small", title: users.join(", ") || null }, facts.join(" · "))),
    users.length === 0 && h("span", { class: "line" }, remove));
}

async function showWheels() {
  const wheels = await get(WHEELS);
  $("wheels")?.replaceChildren(...wheels.map(row));
  say($("wheel-state"), wheels.length ? "" : t("packages.none"));
}

async function showIndex() {
  const { urls, pythons, default: isDefault } = await get(INDEX);
  addresses.value = urls.join("\n");
  $("index-reset")?.toggleAttribute("hidden", isDefault);
  const kinds = pythons.map((/** @type {{ version: string, machine: string }} */ { version, machine }) => `Python ${version} (${machine})`);
  say($("pythons"), kinds.length ? t("packages.pythons", { pythons: kinds.join(", ") }) : "");
}

sends(uploadForm, async (/** @type {{ wheels: { files: FileList } }} */ { wheels }) => {
  try {
    for (const file of Array.from(wheels.files)) {
      say($("wheel-state"), t("packages.uploading", { file: file.name }));
      await send("PUT", `${WHEELS}/${encodeURIComponent(file.name)}`, file);
    }
    notify(t("packages.upload_done", { count: wheels.files.length }));
    uploadForm.reset();
  } finally {
    await showWheels();
  }
});

saves(indexForm, () => send("PUT", INDEX, { urls: addresses.value.split(/\s+/).filter(Boolean) }), showIndex);

$("index-reset")?.addEventListener("click", () => attempt(async () => {
  await send("PUT", INDEX, {});
  await showIndex();
  addresses.focus();
}));

loads(uploadForm, showWheels);
loads(indexForm, showIndex);
