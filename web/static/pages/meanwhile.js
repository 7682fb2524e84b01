// The pages of a Pi that reaches no controller: follows what it knows, and goes on to the portal as soon as that is there.

import { $, say, set } from "../dom.js";
import { translateElements } from "../messages.js";
import { t } from "../texts.js";

const EVERY_MS = 1000;
/** The Pi asks all others before it answers. */
const ANSWER_MS = 8000;
/** A Pi that has found its bramble is without a controller for some seconds, and for a moment it does not answer. */
const STARTING_MS = 15_000;

const news = $("news");
/** When this page was last told what it shows. */
let heard = performance.now();

/** Makes `old` look like `next`. Elements with an id stay, so that only what is new appears, and is read out. */
function follow(old, next) {
  if (old.isEqualNode(next)) return;
  if (!(old instanceof Element)) return void (old.data = next.data);
  for (const name of new Set([...old.getAttributeNames(), ...next.getAttributeNames()])) set(old, name, next.getAttribute(name));
  const kept = new Set(old.childNodes);
  const children = [...next.childNodes].map((child) => {
    const same = [...kept].find((one) => one.nodeName === child.nodeName && one.id === child.id);
    if (!same) return child;
    kept.delete(same);
    follow(same, child);
    return same;
  });
  for (const gone of kept) gone.remove();
  children.forEach((child, at) => old.childNodes[at] === child || old.insertBefore(child, old.childNodes[at] ?? null));
}

/** Not `fetch`: the page's policy lets no script make a document of text. */
const ask = () => new Promise((answered) => {
  const request = new XMLHttpRequest();
  request.open("GET", "/ui/meanwhile");
  request.setRequestHeader("accept", "text/html");
  // Else an empty answer is read as broken XML.
  request.overrideMimeType("text/html");
  Object.assign(request, { responseType: "document", timeout: ANSWER_MS, onloadend: () => answered(request) });
  request.send();
});

async function look() {
  const { status, response } = await ask();
  // A form is not sent again.
  if (status === 204) return "form" in document.body.dataset ? location.replace("/ui/") : location.reload();
  const next = response?.getElementById("news");
  const isStarting = news.dataset.kind === "joining" && next?.dataset.kind !== "joining" && performance.now() - heard < STARTING_MS;
  if (next && !isStarting) {
    heard = performance.now();
    await translateElements(next);
    follow(news, next);
  }
  const isSilent = !next && status !== 202 && !isStarting;
  document.body.toggleAttribute("data-stale", isSilent);
  say($("silent"), isSilent ? t("alone.pi_silent") : "");
  setTimeout(look, EVERY_MS);
}

translateElements(news);
setTimeout(look, EVERY_MS);
