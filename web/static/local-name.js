// The form for the bramble's name on the local network.

import { h } from "./dom.js";
import { get, send } from "./api.js";
import { loads, saves } from "./setting.js";
import { t } from "./texts.js";

const PATH = "/api/v1/local-name";

const form = /** @type {HTMLFormElement} */ (document.getElementById("local-name"));
const input = /** @type {HTMLInputElement} */ (form.elements.namedItem("local"));

async function load() {
  /** @type {{ name?: string, usual: string }} */
  const { name, usual } = await get(PATH);
  input.value = name ?? "";
  input.placeholder = usual;
  const address = `${location.protocol}//${name ?? usual}.local${location.port && `:${location.port}`}/`;
  document.getElementById("local-address")?.replaceChildren(`${t("settings.local_address")} `, h("a", { href: address }, address));
}

saves(form, () => send("PUT", PATH, { name: input.value }), load);
loads(form, load);
