// Switching all Pis off, or off and on again. A single one: manage.js.

import { $, say } from "./dom.js";
import { send } from "./api.js";
import { attempt } from "./form.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

/** What is asked before, and said after it. */
const ORDERS = {
  shutdown: [t("settings.shutdown_sure"), t("settings.shutdown_started")],
  reboot: [t("settings.reboot_sure"), t("settings.reboot_started")],
};

for (const [action, [question, told]] of Object.entries(ORDERS)) {
  sure($(`power-${action}`), question, () => attempt(async () => {
    await send("POST", "/api/v1/power", { action });
    say($("power-told"), told);
  }));
  $(`power-${action}`).disabled = false;
}
