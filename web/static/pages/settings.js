// Settings of the whole bramble. Each part is disabled until it knows how things are.

import "../shell.js";
import "../settings/pages.js";
import "../power.js";
import "../general.js";
import "../lights.js";
import "../mqtt.js";
import "../job-limits.js";
import "../wheels.js";
import "../https.js";
import "../notifications.js";
import "../backup.js";
import "../updates.js";
import { changesPassword } from "../password.js";

changesPassword();
