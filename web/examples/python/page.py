# Serve a web page

import random


def handle(event, context):
    colour = random.choice(["gold", "skyblue", "lightgreen", "pink"])
    page = f"""<!doctype html>
<meta charset="utf-8">
<title>My page</title>
<body style="background: {colour}">
<h1>Hello from a Raspberry Pi!</h1>
<p>Reload this page to pick a new random colour.</p>
"""
    # This header tells the browser to display the response as HTML.
    return {"statusCode": 200, "headers": {"Content-Type": "text/html"}, "body": page}
