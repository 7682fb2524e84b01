# Roll dice

import random


def handle(event, context):
    # To roll five dice, open "Request" and enter ?dice=5 in "Path and query".
    count = int(event.query.get("dice", 2))
    rolls = [random.randint(1, 6) for _ in range(count)]
    return {"statusCode": 200, "body": f"You rolled {rolls}. The total is {sum(rolls)}."}
