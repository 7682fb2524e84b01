//! Tests the `turtle` module, pins and buses, which are part of the kit (the bundled Python libraries). The
//! container engine's tests cover the rest of the kit.

use std::process::Command;
use std::thread;

use super::{UserFunction, outcome};

/// Starts a Python function that uses Debian's Python packages as its bundled libraries (the kit).
fn with_kit(files: &[(&str, &str)], pin_factory: &str) -> UserFunction {
    let variables = [
        ("BRAMBLE_PYTHON_KIT", "/usr/lib/python3/dist-packages"),
        ("GPIOZERO_PIN_FACTORY", pin_factory),
    ];
    UserFunction::start_with("python", "60s", &variables, files)
}

/// Returns the picture that a script draws for a request.
fn draw(script: &str, request: &str) -> String {
    let response = UserFunction::python(script).running.post("/", request.as_bytes());
    assert_eq!(response.status, 200, "{}", response.text());
    assert!(response.headers["content-type"].starts_with("image/svg+xml"));
    response.text()
}

fn assert_in_order(picture: &str, parts: &[&str]) {
    let mut rest = picture;
    for part in parts {
        let found = rest.split_once(part);
        rest = found.unwrap_or_else(|| panic!("{part} is missing: {picture}")).1;
    }
}

#[test]
fn turtle_geometry_matches_cpython() {
    let function = UserFunction::python(include_str!("kit/geometry.py"));
    assert_eq!(function.running.get("/").text(), "the same");
}

#[test]
fn turtle_script_responds_with_its_drawing() {
    let script = "\
from turtle import *
setup(300, 200); bgcolor('Light Blue'); speed('fastest'); tracer(0); colormode(255)
side = numinput('Square', 'How long?')
color((255, 0, 0), 'gray50'); pensize(3)
begin_fill()
for _ in range(4):
    forward(side); left(90)
end_fill()
circle(500); undo()
penup(); goto(-20, 30); dot(10, '#0f0')
write(textinput('Name', 'Who?') + '\\0', align='center', font=('A\"><b', 12, 'bold'))
other = Turtle('square'); other.stamp(); other.hideturtle()
gone = Turtle(visible=False); gone.forward(77); gone.clear()
hideturtle(); update(); done(); exitonclick()
";
    let picture = draw(script, "50\n<script>&\n");
    let square = "points=\"0,0 50,0 50,-50 0,-50 0,0\"";
    assert_in_order(
        &picture,
        &[
            "viewBox=\"-150 -100 300 200\"",
            "fill=\"#add8e6\"",
            &format!("<polygon {square} fill=\"#7f7f7f\""),
            &format!("<polyline {square} stroke=\"#ff0000\" stroke-width=\"3\""),
            "<circle cx=\"-20\" cy=\"-30\" r=\"5\" fill=\"#00ff00\"",
            "font-family=\"'Ab',sans-serif\"",
            ">&lt;script&gt;&amp;</tspan>",
            "<polygon points=\"10,10 -10,10 -10,-10 10,-10\"",
        ],
    );
    assert_eq!(picture.matches("<poly").count(), 3, "{picture}");
}

#[test]
fn default_picture_size_fits_the_whole_drawing() {
    let picture = draw(
        "import turtle\nturtle.ht()\nturtle.width(2)\nturtle.goto(479, 0)\n",
        "",
    );
    assert_in_order(&picture, &["viewBox=\"-200 -200 700 400\""]);
}

#[test]
fn calls_that_share_a_turtle_have_separate_drawings() {
    let function = UserFunction::python(
        "import time, turtle\nturtle.bgcolor('black')\nt = turtle.Turtle(visible=False)\nt.color('red')\n\
         def handle(event, context):\n    t.forward(int(event.body))\n    time.sleep(0.05)\n    t.sety(5)\n    return t\n",
    );
    thread::scope(|scope| {
        for length in 1..=6 {
            let running = &function.running;
            scope.spawn(move || {
                let picture = running.post("/", length.to_string().as_bytes()).text();
                let line = format!("points=\"0,0 {length},0 {length},-5\" stroke=\"#ff0000\"");
                assert_in_order(&picture, &["fill=\"#000000\"", &line]);
                assert_eq!(picture.matches("<poly").count(), 1, "{picture}");
            });
        }
    });
}

#[test]
fn turtle_errors_report_the_line_and_a_fix() {
    let function = UserFunction::python("import turtle\ndef handle(event, context):\n    exec(event.body)\n");
    for (code, expected) in [
        ("turtle.color('rot')", "does not know the colour `rot`"),
        ("turtle.color('red\" onload=\"x')", "does not know the colour"),
        ("turtle.color(255, 0, 0)", "colormode(255)"),
        ("turtle.shape('cat')", "classic, square"),
        ("turtle.forward(float('inf'))", "cannot use the number"),
        ("while True: turtle.dot()", "larger than 4 MB"),
        ("while True: turtle.Turtle()", "larger than 4 MB"),
    ] {
        let response = function.running.post("/", code.as_bytes());
        let (status, location, text) = outcome(&response);
        assert_eq!((status, location), (500, "handler.py:3"), "{code}: {text}");
        assert!(text.contains(expected), "{code}: {text}");
    }
}

#[test]
fn gpiozero_controls_the_header_pins() {
    let files = [
        ("handler.py", include_str!("kit/wiring.py")),
        ("gpiod.py", include_str!("kit/fake_gpiod.py")),
    ];
    let function = with_kit(&files, "");
    let check = |name: &str| assert_eq!(function.running.post("/", name.as_bytes()).text(), "ok", "{name}");
    for name in ["output", "button", "pwm", "refusals", "again", "again"] {
        check(name);
    }
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| check("again"));
        }
    });
}

#[test]
fn rpi_gpio_controls_the_header_pins() {
    let files = [
        ("handler.py", include_str!("kit/worksheet.py")),
        ("gpiod.py", include_str!("kit/fake_gpiod.py")),
    ];
    let function = with_kit(&files, "");
    for name in ["numbering", "edges", "pwm", "refusals"] {
        assert_eq!(function.running.post("/", name.as_bytes()).text(), "ok", "{name}");
    }
}

#[test]
fn buses_transfer_data_and_explain_their_errors() {
    let folder = tempfile::tempdir().unwrap();
    let [source, library] = ["buses.c", "buses.so"].map(|name| folder.path().join(name));
    std::fs::write(&source, include_str!("kit/fake_buses.c")).unwrap();
    let mut compiler = Command::new("cc");
    compiler
        .args(["-shared", "-fPIC", "-o"])
        .args([&library, &source]);
    assert!(compiler.status().unwrap().success());
    let variables = [
        ("BRAMBLE_PYTHON_KIT", "/usr/lib/python3/dist-packages"),
        ("LD_PRELOAD", library.to_str().unwrap()),
    ];
    let files = [("handler.py", include_str!("kit/sensors.py"))];
    let function = UserFunction::start_with("python", "60s", &variables, &files);
    let result = |code: &str| function.running.post("/", code.as_bytes()).text();
    assert_eq!([result("i2c()"), result("spi()")], ["ok", "ok"]);
    for (code, advice) in [
        ("smbus.SMBus(1).read_byte(0x27)", "answers at the address 0x27"),
        ("smbus.SMBus(1).read_byte(0x27)", "stops until the Pi restarts"),
        ("smbus.SMBus(3)", "`dtparam=i2c_arm=on`"),
        ("open('/dev/i2c-3')", "I²C under Devices"),
        ("spidev.SpiDev(0, 1)", "`dtoverlay=spi`"),
    ] {
        let text = result(code);
        assert!(text.contains(advice), "{code}: {text}");
    }
}

#[test]
fn own_modules_replace_the_hardware_libraries() {
    let script = "import RPi.GPIO, smbus, spidev\nprint(RPi.GPIO.OWN, smbus.OWN, spidev.OWN)\n";
    let files = [
        ("handler.py", script),
        ("RPi/GPIO.py", "OWN = 1"),
        ("smbus.py", "OWN = 2"),
        ("spidev.py", "OWN = 3"),
    ];
    assert_eq!(with_kit(&files, "").running.get("/").text(), "1 2 3\n");
}

#[test]
fn script_can_recreate_the_same_mock_led_on_every_call() {
    let script =
        "from gpiozero import LED, Button\nled = LED(17)\nled.blink()\nprint(Button(2).is_pressed)\n";
    let function = with_kit(&[("handler.py", script)], "mock");
    for _ in 0..3 {
        assert_eq!(function.running.get("/").text(), "False\n");
    }
}

#[test]
fn gpiozero_error_explains_how_to_get_gpio_access() {
    // Hide any real GPIO devices on the test machine.
    let script = "import glob, gpiozero\nglob.glob = lambda pattern: []\ngpiozero.LED(17)\n";
    let response = with_kit(&[("handler.py", script)], "").running.get("/");
    let (status, location, text) = outcome(&response);
    assert_eq!((status, location), (500, "handler.py:3"));
    assert!(
        text.contains("GPIO pins under Devices") && text.contains("admin"),
        "{text}"
    );
}

#[test]
fn missing_library_error_names_the_debian_package() {
    let variables = [("BRAMBLE_PYTHON_KIT", "/nonexistent")];
    for (import, package) in [
        ("from PIL import Image", "python3-pil"),
        ("import paho.mqtt.client", "python3-paho-mqtt"),
    ] {
        let function = UserFunction::start_with("python", "60s", &variables, &[("handler.py", import)]);
        let text = function.running.get("/").text();
        assert!(text.contains(package), "{text}");
    }
}

#[test]
fn python_version_mismatch_error_suggests_rebuilding_the_image() {
    let variables = [
        ("BRAMBLE_PYTHON_KIT", "/usr/lib/python3/dist-packages"),
        ("BRAMBLE_PYTHON_KIT_SUFFIX", ".cpython-30-vax.so"),
    ];
    let function = UserFunction::start_with("python", "60s", &variables, &[("handler.py", "import numpy")]);
    let text = function.running.get("/").text();
    assert!(text.contains("Build the image again"), "{text}");
}
