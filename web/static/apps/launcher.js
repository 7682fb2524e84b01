// An app's icon and its Open button, for the store, the list of apps and the app's own page.

import { h } from "../dom.js";
import { t } from "../texts.js";

/** The apps that have their own drawing in `icons/`. */
const DRAWN = ["grafana", "influxdb", "mariadb", "mosquitto", "postgres", "valkey"];

/** @param {string} name */
export function appIcon(name) {
  const file = DRAWN.find((drawn) => name.includes(drawn)) ?? "app";
  return h("img", { src: new URL(`icons/${file}.svg`, import.meta.url), alt: "", width: 40, height: 40 });
}

/**
 * Returns the address of the app's web interface, if it has one that is running.
 * @param {import("./model.js").App} app
 */
function webAddress({ web, names, urls = [], services }) {
  const service = (web ?? names?.port)?.service;
  if (!services.some(({ name, status }) => name === service && status === "running")) return undefined;
  // A device that reached the portal in another way may be unable to resolve `.local` names.
  const isLocal = location.hostname.endsWith(".local");
  if (!web) return urls.at(isLocal ? 0 : -1);
  return web.url && isLocal ? web.url : `http://${location.hostname}:${web.port}/`;
}

/**
 * Creates an Open button, which is hidden while there is nothing to open.
 * @param {string} title
 */
export function openButton(title) {
  const label = t("store.open_named", { title });
  const element = h("a", { class: "button primary", target: "_blank", rel: "noreferrer", "aria-label": label, hidden: true }, t("store.open"));
  return {
    element,
    /** @param {import("./model.js").App | undefined} app */
    update(app) {
      const address = app && webAddress(app);
      element.hidden = !address;
      if (address) element.href = address;
    },
  };
}
