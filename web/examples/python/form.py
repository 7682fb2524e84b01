# Ask with a form
# mypy: allow-untyped-defs

from html import escape


def handle(event, context):
    # event.form holds what the visitor entered in the form.
    name = event.form.get("name") or "world"
    # escape() stops the browser from treating the name as HTML.
    return f"""<h1>Hello, {escape(name)}!</h1>
<form method="post">
  <label>Name <input name="name"></label>
  <button>OK</button>
</form>"""
