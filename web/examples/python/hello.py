# Say hello


def handle(event, context):
    # This function runs for every request and returns the response.
    # Open "More", enter ?name=Ada in "Path and query", and select Run again.
    name = event.query.get("name", "world")
    return {"statusCode": 200, "body": f"Hello, {name}!"}
