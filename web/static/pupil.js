// What every page shows of classes: the current one in the header, and a banner while a pupil's class is paused.

import { $ } from "./dom.js";
import { on } from "./live.js";

/** The namespace of who is signed in. */
const { home } = document.body.dataset;

on("lessons", (lessons) => {
  import("./lessons/header.js");
  const paused = lessons.some((lesson) => lesson.paused && Object.hasOwn(lesson.pupils, home));
  $("paused").hidden = !paused;
  $("content").inert = paused;
});
