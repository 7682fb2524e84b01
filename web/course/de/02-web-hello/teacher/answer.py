# mypy: allow-untyped-defs, allow-untyped-calls
def handle(event, context):
    name = event.query.get("name", "Welt")
    return f"Hallo, {name}!"
