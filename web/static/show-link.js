// The projector's QR code, and its read-only link.

import { $, say, set } from "./dom.js";
import { get, may, send } from "./api.js";
import { followHost, hostForNeighbours } from "./neighbours.js";
import { projectedClass } from "./show/class.js";
import { t } from "./texts.js";

const LINK = "/api/v1/show-link";

/** The code of the read-only link, and that of the class, as far as this person may know them. */
let linkCode = "guest" in document.body.dataset ? new URLSearchParams(location.search).get("code") : undefined;
let lessonCode;
/** The state of the classes when the codes were requested. */
let asked;
let scene = {};

const withCode = (path, code) => `${location.origin}${path}?code=${encodeURIComponent(code)}`;

const qr = (address) => `/ui/qr.svg?text=${encodeURIComponent(address.replace(location.host, hostForNeighbours()))}`;
const linkIn = ({ code, classes }) => classes?.[lessonCode] ?? code;

function show() {
  const link = linkCode && withCode("/ui/show", linkCode);
  const portal = location.origin + "/ui/";
  const canJoin = scene.class && !scene.class.closed && !scene.class.joining_closed;
  // During traffic, pupils need the figures rather than the editor.
  const joinCode = canJoin && !(scene.traffic && link) ? lessonCode : undefined;
  const [words, address, typed] = joinCode ? [t("show.join", { title: scene.class.title }), withCode("/join", joinCode), location.origin + "/join"]
    : link ? [t("show.watch"), link, link] : [t("show.portal"), portal, portal];
  set($("qr"), "src", qr(address));
  say($("invited"), words);
  say($("lesson-code"), joinCode);
  say($("address"), typed.replace(/^http:\/\//, ""));
  $("invitation").hidden = false;
  if (!$("sharing")) return;
  Object.assign($("link"), { value: link?.replace(location.host, hostForNeighbours()) ?? "", hidden: !link });
  set($("link-qr"), "src", link && qr(link)).hidden = !link;
  set(say($("toggle-link"), link ? t("show.withdraw_link") : t("show.make_link")), "class", link ? null : "primary");
}

async function ask() {
  try {
    if (may("teach")) {
      lessonCode = await projectedClass();
      linkCode = linkIn(await get(LINK));
    }
  } catch {
    // With the next scene.
    asked = undefined;
  }
  show();
}

/** Shows the QR code that goes with a scene. */
export function invite(next) {
  scene = next;
  const now = JSON.stringify([scene.class, scene.open_classes, scene.traffic]);
  if (asked === now) return;
  asked = now;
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
    linkCode = linkCode ? undefined : linkIn(await answer.json());
    show();
    if (linkCode) $("link").focus();
  } catch (refusal) {
    say($("link-problem"), refusal.message);
  }
});
