// Deploys any image, an entry of the store with settings of one's own, or the functions of a stack file.

import "../shell.js";
import { $, notify } from "../dom.js";
import { deploymentOf, may, send, store } from "../api.js";
import { runOnArrival } from "../first-run.js";
import { ask } from "../fit.js";
import { pageOf } from "../format.js";
import { passNotesOn } from "../functions/notes.js";
import { specForm } from "../spec-form.js";
import { stackForm } from "../stack.js";
import { tabs } from "../tabs.js";
import { t } from "../texts.js";

const wanted = new URLSearchParams(location.search);

const form = specForm($("spec"), {
  button: t("deploy.deploy"),
  loading: wanted.has("store"),
  async send(deployment) {
    await passNotesOn(await send("POST", "/system/functions", deployment));
    const made = { namespace: deployment.namespace, name: deployment.service };
    if (wanted.has("store")) runOnArrival(made);
    location.assign(pageOf(made));
  },
});
const takeStack = stackForm($("stack-form"));
tabs($("ways"), () => {});

/** A stack file is understood wherever on the page it is dropped or pasted. */
function take(event, source) {
  event.preventDefault();
  $("tab-stack").click();
  takeStack(source);
}

const hasFile = (event) => event.dataTransfer.types.includes("Files") && !document.querySelector("dialog[open]");
document.addEventListener("dragover", (event) => {
  if (!hasFile(event)) return;
  event.preventDefault();
  $("content").classList.add("dropping");
});
document.addEventListener("dragleave", () => $("content").classList.remove("dropping"));
document.addEventListener("drop", (event) => {
  $("content").classList.remove("dropping");
  if (hasFile(event)) take(event, event.dataTransfer.files[0]);
});
document.addEventListener("paste", (event) => {
  if (event.target.closest?.("textarea, dialog")) return;
  const text = event.clipboardData.getData("text");
  const source = event.clipboardData.files[0] ?? (/^functions:/im.test(text) && text);
  if (source) take(event, source);
});

/** The entry of the store, under a name that is free. */
async function ofStore(name) {
  const entry = (await store()).find((one) => one.name === name);
  if (!entry) return {};
  const deployment = deploymentOf(entry);
  const [fit] = may("change_functions") ? await ask([deployment], { new: true }).catch(() => []) : [];
  return { ...deployment, name: fit?.free_name ?? deployment.service };
}

if (wanted.has("image")) form.show({ image: wanted.get("image") });
if (wanted.has("store")) {
  form.show(await ofStore(wanted.get("store")).catch((error) => {
    notify(error.message, "bad");
    return {};
  }));
}
$("spec").elements.service.focus();
