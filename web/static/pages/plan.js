// A lesson plan. The server renders its text.

import "../shell.js";
import { $ } from "../dom.js";

$("print")?.addEventListener("click", () => window.print());
