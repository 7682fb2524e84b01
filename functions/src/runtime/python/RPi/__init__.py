"""Bramble's own `RPi.GPIO`. The original writes to the processor's registers, so it suits neither a Pi 5 nor simulated pins."""
