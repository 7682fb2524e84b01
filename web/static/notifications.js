// The forms for the receiver of notifications and for the heartbeat. Saved addresses cannot be read back.

import { Refusal, get, send } from "./api.js";
import { byId, tryTo } from "./apps/view.js";
import { notify, say, set } from "./dom.js";
import { loads, saves } from "./setting.js";
import { t } from "./texts.js";

const PATH = "/api/v1/notifications";

/** The receiver's saved format. @type {string | null} */
let savedFormat = null;

/**
 * @param {string} name
 * @param {boolean} isOn
 * @param {{ text: string }} [error]
 */
function show(name, isOn, error) {
  const { url, off } = byId(`${name}-form`).elements;
  const status = byId(`${name}-status`);
  if (isOn && error) say(status, t("problems.failing")).className = "status bad";
  else say(status, isOn ? t("problems.on") : t("problems.off")).className = `status ${isOn ? "good" : "rest"}`;
  url.placeholder = isOn ? t("problems.address_saved") : "";
  off.hidden = !isOn;
}

/** @param {string} [changed] The form whose address was just replaced, so that its last error no longer applies. */
async function refresh(changed) {
  const status = await get(PATH);
  if (changed) delete status[`${changed}_error`];
  savedFormat = status.format;
  if (savedFormat && !changed) byId("receiver-form").elements.format.value = savedFormat;
  show("receiver", Boolean(savedFormat), status.receiver_error);
  show("heartbeat", status.heartbeat, status.heartbeat_error);
}

for (const name of ["receiver", "heartbeat"]) {
  const form = byId(`${name}-form`);
  const { format, url, test, off } = form.elements;
  const problem = form.querySelector(".problem");

  const save = async () => {
    await send("PUT", `${PATH}/${name}`, { format: format?.value, url: url.value });
    url.value = "";
    for (const field of form.elements) field.removeAttribute("data-edited");
    await refresh(name);
  };
  saves(form, save);

  test.addEventListener("click", async () => {
    if (test.hasAttribute("aria-busy")) return;
    set(test, "aria-busy", "true");
    await tryTo(async () => {
      if (url.value) await save();
      else if (format && format.value !== savedFormat) throw new Refusal(0, t("problems.enter_address"));
      await send("POST", `${PATH}/${name}/test`);
      notify(t("problems.test_sent"));
    }, problem);
    set(test, "aria-busy", null);
  });

  off.addEventListener("click", () => tryTo(async () => {
    await send("DELETE", `${PATH}/${name}`);
    await refresh(name);
    url.focus();
  }, problem));
}

loads(byId("notifications"), refresh);
