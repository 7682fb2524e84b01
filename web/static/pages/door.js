// Pages for those who are not signed in: what they quote from the API, in the page's language.

import { joinedClass, setJoinedClass } from "../lessons/joined.js";
import { translateElements } from "../messages.js";

// Pupils have no password, so a page that asks for one sends them to the join page, unless they have signed out.
if (document.querySelector("form[action$=sign-in]") && joinedClass()) {
  if (location.pathname.includes("/ui/sign-")) setJoinedClass(null);
  else location.replace("/ui/join?ended");
}

// The server never sees an anchor such as #backup. The browser carries it over from the form's address to the requested page.
for (const form of document.querySelectorAll("form[action$=sign-in]")) form.action += location.hash;

translateElements(document);
