// How all lights shine.

import { $, say } from "./dom.js";
import { get, send } from "./api.js";
import { loads, saves } from "./setting.js";
import { t } from "./texts.js";

const PATH = "/api/v1/lights";
const NIGHT = "22:00-07:00";

function show() {
  const percent = Number($("brightness").value);
  say($("brightness-words"), percent === 0 ? t("settings.dark") : `${percent} %`);
  $("quiet-hours").hidden = !$("quiet").checked;
}

async function look() {
  const { brightness, quiet } = await get(PATH);
  $("brightness").value = brightness;
  [$("quiet-from").value, $("quiet-until").value] = (quiet ?? NIGHT).split("-");
  $("quiet").checked = Boolean(quiet);
  show();
}

$("lights-form").addEventListener("input", show);
saves($("lights-form"), () => send("PUT", PATH, {
  brightness: Number($("brightness").value),
  quiet: $("quiet").checked ? `${$("quiet-from").value}-${$("quiet-until").value}` : undefined,
}));
loads($("lights"), look);
