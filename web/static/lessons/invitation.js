// The address, code and QR code for joining, and the large view of them for the projector.

import { h, say, set } from "../dom.js";
import { hostForNeighbours } from "../neighbours.js";
import { LANGUAGE, parts } from "../texts.js";
import { part } from "./parts.js";

/** Where pupils join. In quotes of its own, because a proxy may serve the bramble below a path. */
const JOIN = "/join";

const addresses = h("b");
part("address").append(...parts("lessons.open", { addresses }));

/** @param {import("./classes.js").Lesson} lesson */
export function showInvitation({ code, title, closed, joining_closed: isJoiningClosed }) {
  // Not every tablet resolves names that end in .local, so the QR code uses an IP address.
  const hosts = [...new Set([location.host, hostForNeighbours()])];
  say(part("title"), title);
  say(addresses, new Intl.ListFormat(LANGUAGE, { type: "disjunction" }).format(hosts.map((host) => `${host}${JOIN}`)));
  say(part("code"), code);
  part("here").hidden = !/^(localhost|127\.)/.test(location.hostname);
  part("only-returning").hidden = !isJoiningClosed || Boolean(closed);
  const link = `${location.protocol}//${hosts.at(-1)}${JOIN}?code=${code}`;
  set(part("picture"), "src", `/ui/qr.svg?text=${encodeURIComponent(link)}`);
}

/**
 * The large view hides everything else on the page, with or without the browser's full screen.
 * @param {boolean} isOn
 */
function present(isOn) {
  document.body.classList.toggle("presenting", isOn);
  part(isOn ? "small" : "large").focus();
  if (isOn) document.documentElement.requestFullscreen?.().catch(() => {});
  else if (document.fullscreenElement) document.exitFullscreen();
}

part("large").addEventListener("click", () => present(true));
part("small").addEventListener("click", () => present(false));
