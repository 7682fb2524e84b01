# mypy: disable-error-code="import-not-found,import-untyped,attr-defined"
from time import sleep

from gpiozero import LED

led = LED(17)

led.on()
sleep(0.5)
# Step 1: switch the LED off.
