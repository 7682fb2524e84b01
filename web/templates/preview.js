// Runs in the sandboxed frame at `/ui/preview`, and replaces itself with the page that `static/preview.js` sends.
{
  /** @param {object} message */
  const report = (message) => parent.postMessage(message, location.origin);

  /**
   * Hands a form for the page's own function to the portal, which shows the result like any other response. The browser submits
   * all other forms inside the frame.
   * @param {SubmitEvent} event
   * @param {string} base
   */
  const submitted = (event, base) => {
    const form = /** @type {HTMLFormElement} */ (event.target);
    // A field named `action` or `method` hides the form's property of that name.
    const setting = (/** @type {string} */ name) => event.submitter?.getAttribute(`form${name}`) ?? form.getAttribute(name) ?? "";
    const method = setting("method").toUpperCase() || "GET";
    if (event.defaultPrevented || method === "DIALOG") return;
    const url = new URL(setting("action"), document.baseURI);
    if (url.origin !== location.origin) {
      event.preventDefault();
      report({ kind: "blocked" });
      return;
    }
    const isPlain = method === "GET" || (method === "POST" && !/multipart|plain/i.test(setting("enctype")));
    if (!isPlain || !`${url.pathname}/`.startsWith(`${base}/`) || !navigator.userActivation?.isActive) return;
    event.preventDefault();
    const fields = [...new FormData(form, event.submitter)];
    const body = String(new URLSearchParams(fields.map(([name, value]) => [name, typeof value === "string" ? value.replace(/\r?\n/g, "\r\n") : value.name])));
    if (method === "GET") url.search = body;
    report({ kind: "submit", method, url: url.href, body: method === "GET" ? "" : body });
  };

  /** @param {MouseEvent} event */
  const clicked = (event) => {
    const link = event.target instanceof Element && event.target.closest("a[href]");
    if (event.defaultPrevented || !(link instanceof HTMLAnchorElement)) return;
    const isFragment = link.getAttribute("href")?.startsWith("#");
    const isOutside = link.protocol.startsWith("http") && (link.origin !== location.origin || link.target === "_blank");
    if (isFragment || isOutside) event.preventDefault();
    if (isFragment) location.hash = link.hash;
    if (isOutside) report({ kind: "blocked" });
  };

  /** @param {{ address: string, base: string, html: string | null }} page */
  const show = ({ address, base, html }) => {
    if (html === null) {
      location.replace(new URL(address).pathname + location.search);
      return;
    }
    // Relative URLs refer to the function. Some browsers match nothing with 'self' in a sandbox, so the origin is listed too.
    const head = Object.assign(document.createElement("base"), { href: address }).outerHTML
      + `<meta http-equiv="Content-Security-Policy" content="default-src 'self' ${location.origin} 'unsafe-inline' 'unsafe-eval' data: blob:">`;
    // This removes all listeners.
    document.open();
    addEventListener("submit", (event) => submitted(event, base));
    addEventListener("click", clicked);
    addEventListener("securitypolicyviolation", () => report({ kind: "blocked" }));
    // A form without an action would be submitted to this frame's own URL. The event also fires for `form.submit()`.
    addEventListener("formdata", ({ target }) => {
      if (target instanceof HTMLFormElement && !target.getAttribute("action")) target.setAttribute("action", address);
    }, true);
    // The doctype must stay first.
    document.write(html.replace(/^(\s*<!doctype[^>]*>)?/i, (doctype) => doctype + head));
    document.close();
  };

  addEventListener("message", ({ source, origin, data }) => {
    if (source === parent && origin === location.origin) show(data);
  });
  if (parent !== window) report({ kind: "ready" });
}
