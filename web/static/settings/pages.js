// Shows either the list of settings pages, or the page that holds the section named by the address's anchor. All pages are in
// one document, so an upload or a half-filled form survives a look at another page.

import { byId } from "../apps/view.js";
import { say } from "../dom.js";

const pages = /** @type {HTMLElement[]} */ ([...document.querySelectorAll(".settings > [data-title]")]);
const [index, heading] = [byId("index"), byId("heading")];

/** Shows the page for the current address, and returns the element at which reading should continue. */
function show() {
  const section = byId(location.hash.slice(1) || "index")?.closest(".settings section");
  // The style sheet hides the sections that this user may not change.
  const page = section && getComputedStyle(section).display !== "none" ? section.parentElement : index;
  for (const each of pages) each.hidden = each !== page;
  byId("back").hidden = page === index;
  byId("guide").href = page.dataset.guide ?? index.dataset.guide;
  document.title = document.title.replace(heading.textContent, page.dataset.title);
  say(heading, page.dataset.title);
  if (page === index || section === page.firstElementChild) {
    scrollTo(0, 0);
    return heading;
  }
  section.scrollIntoView();
  return section;
}

addEventListener("hashchange", ({ oldURL }) => {
  // "Skip to content" stays on the same page, also after a reload.
  if (location.hash === "#content") {
    history.replaceState(null, "", oldURL);
    return;
  }
  const start = show();
  start.tabIndex = -1;
  start.focus({ preventScroll: true });
});
show();
