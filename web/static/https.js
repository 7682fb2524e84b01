// HTTPS: the authority that devices are to trust, the way to the encrypted portal, HTTPS only, and a certificate of one's own.

import { $, h, say } from "./dom.js";
import { get, send } from "./api.js";
import { attempt } from "./form.js";
import { loads, saves } from "./setting.js";
import { sure } from "./sure.js";
import { LANGUAGE, t } from "./texts.js";

const PATH = "/api/v1/https";
const CERTIFICATE = `${PATH}/certificate`;

const isEncrypted = location.protocol === "https:";
const [aboutGiven, removeGiven] = $("given").children;

/** This page over HTTPS. */
function link(port) {
  const address = Object.assign(new URL(location), { protocol: "https:", port, search: "", hash: "https" });
  return h("a", { href: address.href }, address.origin);
}

function showGiven(certificate) {
  $("given").hidden = !certificate;
  if (!certificate) return;
  const ends = new Date(certificate.expires);
  const about = { names: certificate.names.join(", "), issuer: certificate.issuer, date: ends.toLocaleDateString(LANGUAGE, { dateStyle: "long" }) };
  const hasEnded = ends < new Date();
  say(aboutGiven, hasEnded ? t("https.given_expired", about) : t("https.given", about)).className = hasEnded ? "problem" : "";
}

async function look() {
  const { only, only_pending: isPending = false, fingerprint, certificate, port } = await get(PATH);
  const isOn = Boolean(port && fingerprint);
  say($("https-status"), isOn && only ? t("https.is_only") : isOn ? t("https.is_beside") : t("https.is_off")).className = `status ${isOn ? "good" : "rest"}`;
  say($("https-state"), isOn && isPending ? t("https.only_pending") : isOn ? "" : port ? t("https.not_yet") : t("https.no_port"));
  say($("fingerprint"), fingerprint);
  $("authority").hidden = !fingerprint;
  $("https-address").replaceChildren(isEncrypted ? t("https.encrypted") : isOn ? link(port) : "");
  const box = $("https-only").elements.only;
  box.checked = only || isPending;
  // Whoever switches it on has to have got in that way.
  for (const control of [box, $("https-only").querySelector("button")]) control.disabled = !isEncrypted && !box.checked;
  showGiven(certificate);
}

saves($("https-only"), ({ only }) => send("PUT", PATH, { only: only.checked }), look);
saves($("certificate"), async ({ chain, key }) => {
  await send("PUT", CERTIFICATE, { chain: await chain.files[0].text(), key: await key.files[0].text() });
  $("certificate").reset();
}, look);
sure(removeGiven, t("https.remove_sure"), () => attempt(async () => {
  await send("DELETE", CERTIFICATE);
  await look();
}));
loads($("https"), look);
