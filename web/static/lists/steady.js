// Stops the items of a live list from changing places while someone is about to select one.

/** How long the whole order is held after the pointer last moved over the list. */
const HOLD_MS = 3000;

/**
 * While the pointer moves over `parent`, the order stays as it is, and new items go last. Once the pointer rests, only
 * the item under it keeps its place. So does the item with the keyboard focus.
 * @template T
 * @param {HTMLElement} parent Has one child for each item.
 * @param {(item: T) => string} keyOf
 * @param {() => void} released Called when items that were held may move.
 */
export function steady(parent, keyOf, released) {
  /** The keys of the items on the page, in order. @type {string[]} */
  let shown = [];
  let isHeld = false;
  let isPointedAt = false;
  let timer = 0;

  function release() {
    clearTimeout(timer);
    isHeld = false;
    released();
  }

  // A finger leaves the list before its click arrives, so touch holds the order until the timer ends.
  for (const type of /** @type {const} */ (["pointermove", "pointerdown"])) {
    parent.addEventListener(type, ({ pointerType }) => {
      isHeld = true;
      isPointedAt = pointerType !== "touch";
      clearTimeout(timer);
      timer = setTimeout(release, HOLD_MS);
    });
  }
  parent.addEventListener("pointerleave", () => {
    if (!isPointedAt) return;
    isPointedAt = false;
    release();
  });

  /** @param {T[]} items */
  function held(items) {
    const places = new Map(shown.map((key, place) => [key, place]));
    const placeOf = (/** @type {T} */ item) => places.get(keyOf(item)) ?? shown.length;
    return [...items].sort((a, b) => placeOf(a) - placeOf(b));
  }

  /** @param {T[]} items */
  function pinned(items) {
    const active = (isPointedAt && parent.querySelector(":scope > :hover")) || parent.querySelector(":focus-visible");
    const place = active ? [...parent.children].findIndex((child) => child.contains(active)) : -1;
    const from = items.findIndex((item) => keyOf(item) === shown[place]);
    const order = [...items];
    if (from >= 0) order.splice(place, 0, ...order.splice(from, 1));
    return order;
  }

  return {
    /**
     * Returns the order in which to show `items` now.
     * @param {T[]} items In the desired order.
     */
    arrange(items) {
      const order = isHeld ? held(items) : pinned(items);
      shown = order.map(keyOf);
      return order;
    },
    /** Forgets the current order, because the user has asked for another one. */
    reset() {
      shown = [];
    },
  };
}
