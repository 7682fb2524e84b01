# Reads the request's text aloud, and returns an MP3 file. Add ?voice=de for another language.
# mypy: disable-error-code="import-not-found,import-untyped"

import ctypes
import threading
from typing import Any

import espeakng_loader
import lameenc

MAX_CHARACTERS = 2000

# eSpeak NG is a C library. It passes the sound to collect() in pieces, and speaks one text at a time.
espeak = ctypes.CDLL(espeakng_loader.get_library_path())
RETURN_SOUND, UTF_8 = 2, 1
rate = espeak.espeak_Initialize(RETURN_SOUND, 0, espeakng_loader.get_data_path().encode(), 0)
sound = bytearray()
speaking = threading.Lock()


def collect(samples: int, count: int, events: int) -> int:
    sound.extend(ctypes.string_at(samples, 2 * count) if count else b"")
    return 0


callback = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int, ctypes.c_void_p)(collect)
espeak.espeak_SetSynthCallback(callback)


def handle(event: Any, context: Any) -> Any:
    text = event.body.decode(errors="replace").replace("\0", " ").strip()
    if not 0 < len(text) <= MAX_CHARACTERS:
        return f"Send a text of 1 to {MAX_CHARACTERS} characters.", 400
    voice = event.query.get("voice", "en")
    with speaking:
        if not voice.replace("-", "").isalnum() or espeak.espeak_SetVoiceByName(voice.encode()) != 0:
            return "There is no such voice. Use a language code such as en, de or fr.", 400
        sound.clear()
        data = text.encode()
        espeak.espeak_Synth(data, ctypes.c_size_t(len(data) + 1), 0, 0, 0, UTF_8, None, None)
        encoder = lameenc.Encoder()
        encoder.set_channels(1)
        encoder.set_in_sample_rate(rate)
        encoder.set_bit_rate(48)
        encoder.set_quality(7)
        mp3 = encoder.encode(bytes(sound)) + encoder.flush()
    return bytes(mp3), {"Content-Type": "audio/mpeg"}
