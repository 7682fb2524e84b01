// The editor for an app's Compose file. The page is empty for anyone but admins.

import "../shell.js";
import "../live.js";
import { may } from "../api.js";
import { start } from "../apps/editor.js";

if (may("change_nodes")) start();
