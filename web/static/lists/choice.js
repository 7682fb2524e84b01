// A list's setting, such as its order or view. It is kept in the page's address, so that links and "back" restore it.

/**
 * @param {string} name The query parameter.
 * @param {string[]} allowed Any other value counts as no choice.
 * @param {{ remember?: boolean }} [options] Whether to also restore it on this user's next visit.
 */
export function choice(name, allowed, { remember = false } = {}) {
  const user = document.querySelector("header .user")?.getAttribute("data-user");
  const key = `bramble-list ${user} ${location.pathname} ${name}`;
  let value = new URLSearchParams(location.search).get(name);
  try {
    if (remember) value ??= localStorage.getItem(key);
  } catch {
    // Storage is blocked, but the address still works.
  }
  return {
    get: () => allowed.find((one) => one === value),
    /** @param {string} next An empty string clears the choice. */
    set(next) {
      value = next;
      const address = new URL(location.href);
      if (next) address.searchParams.set(name, next);
      else address.searchParams.delete(name);
      history.replaceState(null, "", address);
      try {
        if (remember) localStorage.setItem(key, next);
      } catch {
        // As above.
      }
    },
  };
}
