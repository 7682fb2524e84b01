# Say hello


def handle(event, context):
    # The bramble calls this for every request. What it returns is the answer.
    # Open "More", write ?name=Ada into "Path and query", and press Run again.
    name = event.query.get("name", "world")
    return {"statusCode": 200, "body": f"Hello, {name}!"}
