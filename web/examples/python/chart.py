# Draw a chart
# mypy: allow-untyped-defs, disable-error-code="import-not-found,import-untyped"

import pygal


def handle(event, context):
    # Try pygal.Pie or pygal.HorizontalBar instead.
    chart = pygal.Bar(title="Our pets", js=[])
    chart.add("Cats", 7)
    chart.add("Dogs", 9)
    chart.add("Rabbits", 3)
    return chart
