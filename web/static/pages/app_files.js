// The files in an app's volumes. The page is empty for anyone but admins.

import "../shell.js";
import "../live.js";
import { may } from "../api.js";
import { start } from "../apps/access/files.js";

if (may("change_nodes")) start();
