// The list of apps. The page is empty for anyone but admins.

import "../shell.js";
import "../live.js";
import { may } from "../api.js";
import { start } from "../apps/list.js";

if (may("change_nodes")) start();
