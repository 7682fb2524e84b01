"""A function that uses every library of the Python kit, without a network or any device."""

import io
import os
import ssl
from importlib import import_module, metadata


def use_requests() -> None:
    requests = import_module("requests")
    assert requests.Request("GET", "http://gateway/", params={"a": "ü"}).prepare().url == "http://gateway/?a=%C3%BC"
    assert ssl.create_default_context(cafile=requests.certs.where()).cert_store_stats()["x509_ca"] > 0


def use_numpy() -> None:
    numpy = import_module("numpy")
    matrix = numpy.random.default_rng(1).random((60, 60)) + 60 * numpy.eye(60)
    assert numpy.allclose(matrix @ numpy.linalg.inv(matrix), numpy.eye(60))
    assert numpy.fft.fft([1, 1])[0] == 2
    # SciPy starts with the same import.
    exec("from numpy import *", {})
    import_module("numpy.testing").assert_equal(1, 1)
    assert metadata.version("numpy") == numpy.__version__


def use_pillow() -> None:
    images, drawing, fonts = (import_module("PIL." + name) for name in ("Image", "ImageDraw", "ImageFont"))
    picture = images.new("RGB", (120, 40))
    drawing.Draw(picture).text((2, 2), "Grüße", font=fonts.truetype("DejaVuSans.ttf", 24))
    assert picture.getbbox()
    for kind in ("PNG", "JPEG", "GIF", "WEBP"):
        file = io.BytesIO()
        picture.save(file, kind)
        assert images.open(file).convert("RGB").size == (120, 40)


def use_pygal() -> None:
    chart = import_module("pygal").Bar()
    chart.add("pupils", [1, 2, 3])
    assert b"<svg" in chart.render()


def use_hardware_libraries() -> None:
    led = import_module("gpiozero").PWMLED(17)
    led.pulse()
    assert import_module("smbus2").i2c_msg.write(0x48, [1, 2]).len == 2
    gpio = import_module("RPi.GPIO")
    gpio.setmode(gpio.BOARD)
    gpio.setup(13, gpio.OUT, initial=gpio.HIGH)
    assert gpio.input(13) == 1
    import_module("smbus").SMBus().close()
    import_module("spidev").SpiDev().close()
    port = import_module("serial").serial_for_url("loop://")
    port.write(b"hi")
    assert port.read(2) == b"hi"
    assert import_module("paho.mqtt.client").topic_matches_sub("home/+", "home/lamp")


def handle(event: object, context: object) -> str:
    use_requests()
    use_numpy()
    use_pillow()
    use_pygal()
    use_hardware_libraries()
    import_module("curses").setupterm("xterm-256color", 2)
    assert "pip" not in os.listdir(os.environ["BRAMBLE_PYTHON_KIT"])
    return "the kit works"
