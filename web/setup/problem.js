/** @typedef {import("../static/card-file.js").Table} Table */

/** A problem that the user must fix. Its message is the key of a text. */
export class Problem extends Error {
  /**
   * @param {string} key
   * @param {Table} values The text's placeholders, and the name of the form `field` to correct.
   */
  constructor(key, values = {}) {
    super(key);
    this.values = values;
  }
}
