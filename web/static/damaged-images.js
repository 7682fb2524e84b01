// The notice about damaged images that have no other copy, and the button that removes them.

import { get, send } from "./api.js";
import { notify, say } from "./dom.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** Shows the notice if a Pi has such an image. Users who may not list problems see nothing. */
export async function showDamagedImages() {
  /** @type {{ problems: { id: string, title: string, text: string }[] }} */
  const { problems } = await get("/api/v1/problems").catch(() => ({ problems: [] }));
  const damage = problems.filter(({ id }) => id.startsWith("image-damaged:"));
  byId("damaged").hidden = !damage.length;
  say(byId("damage"), damage.map(({ title, text }) => `${title}. ${text}`).join(" "));
  sure(byId("remove-damaged"), t("images.remove_damaged_sure"), () => send("DELETE", "/api/v1/images/damaged").then(
    () => {
      byId("damaged").hidden = true;
      notify(t("images.damaged_removed"));
    },
    (error) => say(byId("damage-problem"), error.message),
  ));
}
