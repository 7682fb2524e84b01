// The theme and sign-out buttons that all pages share.

import "./pupil.js";
import { $, notify } from "./dom.js";
import { signOut, unsaved } from "./kept.js";
import { setJoinedClass } from "./lessons/joined.js";
import { t } from "./texts.js";

const NEXT = { "": "dark", dark: "light", light: "" };
const WORDS = { "": t("frame.colours_device"), dark: t("frame.colours_dark"), light: t("frame.colours_light") };

const button = $("theme");

function show() {
  const words = WORDS[document.documentElement.dataset.theme ?? ""];
  button.setAttribute("aria-label", words);
  button.title = words;
}

button.addEventListener("click", () => {
  const next = NEXT[document.documentElement.dataset.theme ?? ""];
  if (next) document.documentElement.dataset.theme = next;
  else delete document.documentElement.dataset.theme;
  try {
    if (next) localStorage.setItem("bramble-theme", next);
    else localStorage.removeItem("bramble-theme");
  } catch {
    // Then it lasts until the page is left.
  }
  show();
});
show();

// Signing out deletes what is not saved, so people are told before.
let told;
document.querySelector("header form").addEventListener("submit", (event) => {
  const names = unsaved().map((about) => about.split("/").pop() || ("pupil" in document.body.dataset ? t("frame.new_program") : t("frame.new_function")));
  if (!names.length || told?.isConnected) {
    setJoinedClass(null);
    return signOut();
  }
  event.preventDefault();
  told = notify(t("frame.unsaved", { names: names.join(", ") }), "bad");
});

// Style sheets leave room for the bars at the top and bottom of the screen.
for (const id of ["above", "banners"]) {
  new ResizeObserver(([{ contentRect }]) => document.documentElement.style.setProperty(`--${id}`, `${contentRect.height}px`)).observe($(id));
}
