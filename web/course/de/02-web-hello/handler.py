# mypy: allow-untyped-defs, allow-untyped-calls
def handle(event, context):
    # Schritt 3: Lies den Namen aus der Adresse.
    return "Ändere mich"
