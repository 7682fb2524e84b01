// Explains how to prepare another card. The portal never reveals the join key, so the file that it offers has none.

import "../shell.js";
import "../waiting.js";
import { say } from "../dom.js";
import { countryOptions, download, isSsid, isWifiPassword, localCountry, localTimeZone, toToml } from "../card-file.js";
import { on } from "../live.js";
import { t } from "../texts.js";

/** @type {any} */
const form = document.getElementById("wifi");
const { ssid, password, country, hidden } = form.elements;
country.append(...countryOptions(document.documentElement.lang));
country.value = localCountry();

function findProblem() {
  if (!isSsid(ssid.value)) return t("add_pi.invalid_ssid");
  if (!isWifiPassword(password.value)) return t("add_pi.invalid_password");
  return country.value ? "" : t("add_pi.no_country");
}

form.addEventListener("submit", (/** @type {Event} */ event) => {
  event.preventDefault();
  const problem = findProblem();
  say(form.querySelector(".problem"), problem);
  if (problem) return;
  const network = { ssid: ssid.value, password: password.value || undefined, hidden: hidden.checked || undefined };
  download(toToml({ card: { wifi: [network], country: country.value, time_zone: localTimeZone() } }, t("add_pi.file_comment")));
});

on("waiting", (/** @type {unknown[]} */ waiting) => document.getElementById("none-waiting")?.toggleAttribute("hidden", waiting.length > 0));
on("nodes", (/** @type {{ name: string }[]} */ nodes) => {
  say(document.getElementById("members"), t("add_pi.members", { count: nodes.length, names: nodes.map((node) => node.name).join(", ") }));
});
