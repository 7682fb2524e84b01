// Pages for those who are not signed in: what they quote from the API, in the page's language.

import { translateElements } from "../messages.js";

translateElements(document);
