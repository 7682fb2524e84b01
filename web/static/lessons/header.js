// Names the current class in the header, and passes it on to the projector and the race.

import { say } from "../dom.js";
import { classOf, onClasses, shownClass } from "./classes.js";

const label = /** @type {HTMLElement} */ (document.getElementById("class"));

/** The page of a pupil's function names that pupil's class, even if it is not the current one. */
const [, namespace = ""] = /\/ui\/functions\/([^/]+)\//.exec(location.pathname) ?? [];

onClasses(() => {
  const current = shownClass();
  const title = (classOf(namespace) ?? current)?.title ?? "";
  label.hidden = !title;
  label.title = title;
  say(label, title);
  for (const link of document.querySelectorAll("a")) {
    if (/\/ui\/(show|race)$/.test(link.pathname)) link.search = current?.code ? `class=${current.code}` : "";
  }
});
