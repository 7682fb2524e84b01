// The MQTT broker. It is a secret: user and password can be replaced, and never read.

import { $, say } from "./dom.js";
import { get, send } from "./api.js";
import { attempt } from "./form.js";
import { DEFAULT_NAMESPACE } from "./format.js";
import { loads, saves } from "./setting.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const SECRET = { name: "mqtt-broker", namespace: DEFAULT_NAMESPACE };

/** Milliseconds between two looks at a broker: no event tells that its connection came or went. */
const PERIOD = 3000;

const form = $("mqtt-form");
let isSet = false;
let next;

/** How it stands: a word, its kind, and a sentence. */
function standing({ is_set, is_connected, broker, problem }) {
  if (!is_set) return [t("settings.no_broker"), "rest", ""];
  if (is_connected) return [t("settings.connected"), "good", t("settings.connected_to", { broker })];
  if (problem) return [t("settings.not_connected"), "warn", t("settings.broker_problem", { problem })];
  return [t("settings.broker_set"), "rest", t("settings.no_topics", { broker })];
}

function later() {
  clearTimeout(next);
  if (isSet) next = setTimeout(() => (document.hidden ? later() : look().catch(later)), PERIOD);
}

async function look() {
  const mqtt = await get("/api/v1/mqtt");
  const [word, kind, sentence] = standing(mqtt);
  say($("mqtt-status"), word).className = `status ${kind}`;
  say($("mqtt-state"), sentence);
  isSet = mqtt.is_set;
  $("no-mqtt").hidden = !isSet;
  later();
}

saves(form, async ({ broker, user, secret }) => {
  const [, scheme = "mqtt://", place] = /^(mqtts?:\/\/)?(.*)$/.exec(broker.value);
  const login = user.value || secret.value ? `${user.value}:${secret.value}@` : "";
  await send(isSet ? "PUT" : "POST", "/system/secrets", { ...SECRET, value: scheme + login + place });
  form.reset();
}, look);
sure($("no-mqtt"), t("settings.remove_broker_sure"), () => attempt(async () => {
  await send("DELETE", "/system/secrets", SECRET);
  form.elements.broker.focus();
  await look();
}));
loads(form, look);
