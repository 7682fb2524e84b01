// The parts of the editor that only pupils load.

import { rewordWith } from "../messages.js";
import { moreTools } from "./tools.js";
import { plainWords } from "./words.js";

export { showUsedTools } from "./tools.js";
export { foldTraceback } from "./traceback.js";

rewordWith(plainWords);
moreTools();
