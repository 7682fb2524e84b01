# mypy: allow-untyped-defs, allow-untyped-calls
def handle(event, context):
    # Step 3: read the name from the address.
    return "Change me"
