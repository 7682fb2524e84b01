# Count visitors

from bramble import kv


def handle(event, context):
    # Values in kv are saved, even when all the Pis are switched off.
    visits = kv.add("visits")
    return {"statusCode": 200, "body": f"You are visitor number {visits}."}
