// One app. The page is empty for anyone but admins.

import "../shell.js";
import "../live.js";
import { may } from "../api.js";
import { start } from "../apps/page.js";

if (may("change_nodes")) start();
