# Weather from JSON

import json

# A sample response from a weather service, so that this example works offline.
SAMPLE = '{"current_weather": {"temperature": 17.5, "windspeed": 11.2}}'


def handle(event, context):
    response = SAMPLE
    # To get the real weather in Berlin, replace the line above with these two:
    #     from urllib.request import urlopen
    #     response = urlopen("https://api.open-meteo.com/v1/forecast?latitude=52.5&longitude=13.4&current_weather=true").read()
    weather = json.loads(response)["current_weather"]
    degrees = weather["temperature"]
    advice = "Take a coat." if degrees < 15 else "You don't need a coat."
    return {"statusCode": 200, "body": f"It is {degrees} °C. {advice}"}
