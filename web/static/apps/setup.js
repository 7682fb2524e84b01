// Turns the editor into a short form for a ready-made app. Everything that has a default is folded away.

import { h, say } from "../dom.js";
import { t } from "../texts.js";
import { byId } from "./view.js";

/** The variables that the short form asks for, in order. @type {Record<string, string>} */
export const QUESTIONS = {
  MQTT_USER: t("apps.ask_user"),
  MQTT_PASSWORD: t("apps.ask_password"),
  POSTGRES_DB: t("apps.ask_database"),
  POSTGRES_USER: t("apps.ask_user"),
  POSTGRES_PASSWORD: t("apps.ask_password"),
  MARIADB_DATABASE: t("apps.ask_database"),
  MARIADB_USER: t("apps.ask_user"),
  MARIADB_PASSWORD: t("apps.ask_password"),
  MARIADB_ROOT_PASSWORD: t("apps.ask_root_password"),
  VALKEY_PASSWORD: t("apps.ask_password"),
  INFLUXDB_PASSWORD: t("apps.ask_influx_password"),
  INFLUXDB_TOKEN: t("apps.ask_token"),
  GRAFANA_PASSWORD: t("apps.ask_admin_password"),
  BRAMBLE_USER: t("apps.ask_metrics_user"),
  BRAMBLE_LOGIN: t("apps.ask_metrics_password"),
};

/** @param {import("./model.js").StoreApp} entry */
export function shortenForm({ title, description, does_not_fit: misfit }) {
  const form = byId("editor");
  const heading = t("apps.set_up_named", { name: title });
  document.title = document.title.replace(t("apps.new"), heading);
  say(document.querySelector("h1"), heading);
  say(byId("about"), [description.text, misfit && t("apps.does_not_fit", { reason: misfit.text })].filter(Boolean).join(" ")).hidden = false;
  form.className = "part short";
  byId("variables").querySelector("legend").classList.add("unseen");
  byId("choices").append(form.querySelector(".actions"));
  const source = form.querySelector(".source");
  source.classList.remove("card");
  const more = h("details", { id: "more", class: "card" }, h("summary", null, t("apps.more_options")),
    h("div", { class: "part" }, byId("place").closest("label"), h("div", { id: "other-variables", class: "part" }), source));
  form.append(more);
  // A browser cannot point out an invalid field that is folded away.
  more.addEventListener("invalid", () => { more.open = true; }, true);
}
