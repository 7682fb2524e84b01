// Makes the store's Mosquitto app the bramble's MQTT broker.

import { Refusal, get, send } from "../api.js";
import { say } from "../dom.js";
import { DEFAULT_NAMESPACE } from "../format.js";
import { t } from "../texts.js";
import { addressOf } from "./model.js";
import { byId, load, submits } from "./view.js";

const IMAGE = "bramble/mosquitto:latest";
const MQTT_PORT = 1883;

/**
 * Sets up the form. `show` updates it, and `isInUse` tells whether the app is the bramble's broker.
 * @param {string} path
 * @returns {{ show: (app: import("./model.js").App) => void, isInUse: () => boolean }}
 */
export function brokerForm(path) {
  const form = byId("broker");
  /** Every Pi forwards the published port, so this address is right wherever the app and the leader are. */
  let address = "";
  let current = "";
  const isInUse = () => current === `mqtt://${address}`;

  async function look() {
    const { is_set: isSet, broker } = await get("/api/v1/mqtt");
    current = broker;
    const other = isSet ? t("apps.broker_other", { broker }) : t("apps.broker_none");
    say(byId("broker-state"), isInUse() ? t("apps.broker_this") : other);
    return isSet;
  }

  submits(form, async () => {
    const { variables: { MQTT_USER: user, MQTT_PASSWORD: password } = {} } = await get(`${path}/project`);
    if (!password) throw new Refusal(0, t("apps.broker_no_password"));
    const secret = { name: "mqtt-broker", namespace: DEFAULT_NAMESPACE, value: `mqtt://${user || "bramble"}:${password}@${address}` };
    await send(await look() ? "PUT" : "POST", "/system/secrets", secret);
    current = `mqtt://${address}`;
    say(byId("broker-state"), t("apps.broker_this"));
  });

  /** @param {import("./model.js").App} app */
  function show({ services }) {
    const port = services.find(({ image }) => image === IMAGE)?.ports.find(({ target }) => target === MQTT_PORT);
    const before = address;
    address = port ? addressOf(port, "127.0.0.1") : "";
    form.hidden = !port;
    if (port && address !== before) load(look, form.querySelector(".problem"));
  }

  return { show, isInUse };
}
