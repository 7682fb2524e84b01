# mypy: disable-error-code="import-not-found,import-untyped,attr-defined"
# ruff: noqa: B007
from time import sleep

from gpiozero import LED

led = LED(17)

for turn in range(3):
    led.on()
    sleep(0.5)
    led.off()
    sleep(0.5)
