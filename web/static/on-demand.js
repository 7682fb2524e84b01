// Loads a tab's code when the tab is first shown.

/** @typedef {{ start: () => void, stop: () => void }} Panel */

/**
 * Returns a panel that stands in for the one that `load` creates.
 * @param {() => Promise<Panel>} load
 * @returns {Panel}
 */
export function onDemand(load) {
  /** @type {Promise<Panel> | undefined} */
  let panel;
  return {
    start() {
      panel ??= load();
      panel.then((loaded) => loaded.start());
    },
    stop() {
      panel?.then((loaded) => loaded.stop());
    },
  };
}
