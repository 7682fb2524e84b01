// The projector's QR code, and its read-only link.

import { $, say, set } from "./dom.js";
import { get, may, send } from "./api.js";
import { followHost, hostForNeighbours } from "./neighbours.js";
import { t } from "./texts.js";

const LINK = "/api/v1/show-link";

/** The code of the read-only link, and that of the latest lesson, as far as this person may know them. */
let linkCode = "guest" in document.body.dataset ? new URLSearchParams(location.search).get("code") : undefined;
let lessonCode;
/** The lessons for which they were asked. */
let asked;

const withCode = (path, code) => `${location.origin}${path}?code=${encodeURIComponent(code)}`;

function show() {
  const link = linkCode && withCode("/ui/show", linkCode);
  const portal = location.origin + "/ui/";
  const [words, address, typed] = lessonCode ? [t("show.join"), withCode("/join", lessonCode), location.origin + "/join"]
    : link ? [t("show.watch"), link, link] : [t("show.portal"), portal, portal];
  set($("qr"), "src", `/ui/qr.svg?text=${encodeURIComponent(address.replace(location.host, hostForNeighbours()))}`);
  say($("invited"), words);
  say($("lesson-code"), lessonCode);
  say($("address"), typed.replace(/^http:\/\//, ""));
  $("invitation").hidden = false;
  if (!$("sharing")) return;
  Object.assign($("link"), { value: link?.replace(location.host, hostForNeighbours()) ?? "", hidden: !link });
  set(say($("toggle-link"), link ? t("show.withdraw_link") : t("show.make_link")), "class", link ? null : "primary");
}

async function ask() {
  try {
    if (may("teach")) [lessonCode, linkCode] = [(await get("/api/v1/lessons"))[0]?.code, (await get(LINK)).code];
  } catch {
    // With the next scene.
    asked = undefined;
  }
  show();
}

/** Shows the QR code that goes with these lessons. */
export function invite(lessons) {
  if (asked === lessons.join()) return;
  asked = lessons.join();
  ask();
}

followHost(show);
$("share")?.addEventListener("click", async () => {
  await ask();
  $("sharing").showModal();
});
$("link")?.addEventListener("focus", () => $("link").select());
$("toggle-link")?.addEventListener("click", async () => {
  say($("link-problem"), "");
  try {
    const answer = await send(linkCode ? "DELETE" : "POST", LINK);
    linkCode = linkCode ? undefined : (await answer.json()).code;
    show();
    if (linkCode) $("link").focus();
  } catch (refusal) {
    say($("link-problem"), refusal.message);
  }
});
