// Ask with a form
/* global module */

/** @param {{ form: Record<string, string> }} event */
module.exports = async (event) => {
  // event.form holds what the visitor entered in the form.
  const name = String(event.form.name || "world");
  // This stops the browser from treating the name as HTML.
  const escaped = name.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  return `<h1>Hello, ${escaped}!</h1>
<form method="post">
  <label>Name <input name="name"></label>
  <button>OK</button>
</form>`;
};
