// Fits a page to the part of the window that an on-screen keyboard leaves visible, which CSS units do not take into account.

/** Below this height in pixels, the page is marked with `data-short`, so that its style sheet can hide the navigation. */
const SHORT = 480;

/** Keeps the CSS variables `--visible-top` and `--visible-height` up to date. */
export function fitViewport() {
  const root = document.documentElement;
  const fit = () => {
    // Zooming in with two fingers also shrinks the visible part, but must not rearrange the page.
    if (!visualViewport || visualViewport.scale > 1.01) return;
    root.style.setProperty("--visible-top", `${visualViewport.offsetTop}px`);
    root.style.setProperty("--visible-height", `${visualViewport.height}px`);
    root.toggleAttribute("data-short", visualViewport.height < SHORT);
  };
  visualViewport?.addEventListener("resize", fit);
  visualViewport?.addEventListener("scroll", fit);
  fit();
}
