# Blink a light

from time import sleep

from gpiozero import LED

# On a real Pi, connect an LED and a resistor to GPIO 17, and ask an admin to allow the pins.
# Then select "GPIO pins" in the "Settings" of this function.
with LED(17) as led:
    for _ in range(3):
        led.on()
        sleep(0.2)
        led.off()
        sleep(0.2)

print("The LED on GPIO 17 blinked 3 times.")
