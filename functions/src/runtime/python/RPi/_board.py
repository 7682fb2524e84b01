"""Describes the board and its header, without needing access to the pins."""

from _bramble import setting

# The position on the header of GPIO 2 to 27.
POSITIONS = (3, 5, 7, 29, 31, 26, 24, 21, 19, 23, 32, 33, 8, 10, 36, 11, 12, 35, 38, 40, 15, 16, 18, 22, 37, 13)
BY_POSITION = {position: number for number, position in enumerate(POSITIONS, 2)}

# The fields of a revision code.
TYPES = {
    0x04: "Pi 2 Model B",
    0x08: "Pi 3 Model B",
    0x0D: "Pi 3 Model B+",
    0x0E: "Pi 3 Model A+",
    0x11: "Pi 4 Model B",
    0x12: "Zero 2 W",
    0x13: "Pi 400",
    0x14: "Compute Module 4",
    0x17: "Pi 5 Model B",
}
PROCESSORS = dict(enumerate(("BCM2835", "BCM2836", "BCM2837", "BCM2711", "BCM2712")))
MANUFACTURERS = dict(enumerate(("Sony UK", "Egoman", "Embest", "Sony Japan", "Embest", "Stadium")))
MEMORY = dict(enumerate(("256M", "512M", "1G", "2G", "4G", "8G", "16G")))


def describe() -> dict[str, object]:
    """Returns `RPI_INFO`. Simulated pins belong to a Pi 3."""
    revision = setting("BRAMBLE_BOARD_REVISION") or "a02082"
    code = int(revision, 16)
    return {
        "P1_REVISION": 3,
        "REVISION": revision,
        "TYPE": TYPES.get(code >> 4 & 0xFF, "Unknown"),
        "MANUFACTURER": MANUFACTURERS.get(code >> 16 & 0xF, "Unknown"),
        "PROCESSOR": PROCESSORS.get(code >> 12 & 0xF, "Unknown"),
        "RAM": MEMORY.get(code >> 20 & 0x7, "Unknown"),
    }
