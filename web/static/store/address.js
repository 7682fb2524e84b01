// The address at which a function is called.

import { DEFAULT_NAMESPACE } from "../format.js";

/**
 * Returns a function's full address, as this browser reaches it.
 * @param {{ name: string, namespace: string }} fn
 */
export const addressOf = ({ name, namespace }) => `${location.origin}/function/${name}${namespace === DEFAULT_NAMESPACE ? "" : `.${namespace}`}`;
