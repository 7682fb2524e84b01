// Pages for those who are not signed in: what they quote from the API, in the page's language.

for (const element of document.querySelectorAll("[data-translate]")) {
  import("../api/refusals.js").then(({ translate }) => { element.textContent = translate(element.textContent); }, () => {});
}
