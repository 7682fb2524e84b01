// The class that the projector keeps to. A teacher's page chooses it; for anyone else, the server does.

import { get, may } from "../api.js";
import { currentClass } from "../lessons/current.js";
import { follow } from "../live.js";

/** @type {string | null} */
let code = null;
/** A class that was named in the address or has been shown is never replaced by another, even if it is deleted. */
let isSettled = new URLSearchParams(location.search).has("class");

/** @param {string | null} chosen */
function choose(chosen) {
  if (!chosen || chosen === code) return;
  code = chosen;
  follow(`/api/v1/lessons/${encodeURIComponent(code)}/show`);
}

if (may("teach")) choose(currentClass());

/** Returns the code of the teacher's class, if it exists. Without a current class, that is the newest open one. */
export async function projectedClass() {
  /** @type {{ code: string, closed?: boolean }[]} */
  const all = await get("/api/v1/lessons");
  const found = all.find((one) => one.code === code) ?? (isSettled ? undefined : all.find(({ closed }) => !closed));
  if (!found) return undefined;
  isSettled = true;
  choose(found.code);
  const query = `?${new URLSearchParams({ class: found.code })}`;
  history.replaceState(null, "", query);
  document.querySelector("#to-race")?.setAttribute("href", `/ui/race${query}`);
  return found.code;
}
