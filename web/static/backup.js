// Backups: made, restored, and copied to a USB stick.

import { $, h, notify, say } from "./dom.js";
import { Refusal, get, json, send } from "./api.js";
import { attempt, sends } from "./form.js";
import { loads } from "./setting.js";
import { LANGUAGE, t } from "./texts.js";

const SETTINGS = "/api/v1/backup/settings";

/** The passphrase of a form that asks for it twice. */
function chosen({ passphrase, again }) {
  if (passphrase.value !== again.value) throw new Refusal(0, t("backup.differ"));
  return passphrase.value;
}

async function look() {
  const { usb, last, images = [] } = await get(SETTINGS);
  const on = last ? t("backup.on_last", { time: new Date(last.at).toLocaleString(LANGUAGE), name: last.node }) : t("backup.on_none");
  say($("sticks"), usb ? on : t("backup.off"));
  $("no-sticks").hidden = !usb;
  say($("not-kept"), images.length ? t("backup.not_kept", { images: images.join(", ") }) : "");
}

sends($("back-up"), async (fields) => {
  const answer = await send("POST", "/api/v1/backup", { passphrase: chosen(fields) });
  const [, name] = /filename="([^"]+)"/.exec(answer.headers.get("content-disposition")) ?? [null, "backup.bramble"];
  let file;
  try {
    file = await answer.blob();
  } catch {
    throw new Refusal(0, t("backup.interrupted"));
  }
  const address = URL.createObjectURL(file);
  h("a", { href: address, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(address), 60_000);
  $("back-up").reset();
  notify(t("backup.downloaded", { name }));
});

sends($("stick-backups"), async (fields) => {
  await send("PUT", SETTINGS, { usb: true, passphrase: chosen(fields) });
  $("stick-backups").reset();
  await look();
});

$("no-sticks").addEventListener("click", () => attempt(async () => {
  await send("PUT", SETTINGS, { usb: false });
  await look();
}));

/** Whether somebody has read what restoring does to a bramble that is in use: then the next press goes on. */
let told = false;
const press = $("restore").querySelector("button");
function tell(now) {
  told = now;
  say(press, now ? t("backup.add") : t("backup.restore"));
}
$("restore").addEventListener("change", () => tell(false));

sends($("restore"), async ({ file, passphrase }) => {
  const path = `/api/v1/restore?confirmed=${told}`;
  tell(false);
  say($("restored"), t("backup.restoring"));
  let done;
  try {
    const headers = { "x-bramble-passphrase": encodeURIComponent(passphrase.value) };
    done = await json(await send("POST", path, file.files[0], "application/json", headers));
  } catch (error) {
    say($("restored"), "");
    tell(error.status === 428);
    throw error;
  }
  const { bramble, added, kept, images } = done;
  say($("restored"), [
    added.length ? t("backup.restored", { name: bramble, things: added.join(", ") }) : t("backup.nothing_new"),
    kept.length && t("backup.kept", { things: kept.join(", ") }),
    images.length && t("backup.images", { images: images.join(", ") }),
  ].filter(Boolean).join(" "));
  $("restore").reset();
  await look();
});

loads($("backup"), look);
