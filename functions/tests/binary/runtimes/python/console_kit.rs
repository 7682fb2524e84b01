//! Tests drawings, charts and GPIO pins in the console.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::console::Console;
use super::functions;

/// Reads all events that make up the next picture. Returns the last of these events and the picture's data.
fn next_picture(console: &mut Console) -> (Value, String) {
    let mut data = String::new();
    loop {
        let event = console.next_event();
        data += event["data"].as_str().unwrap_or_else(|| panic!("{event}"));
        if event["more"] == false {
            return (
                event,
                String::from_utf8_lossy(&BASE64_STANDARD.decode(data).unwrap()).into_owned(),
            );
        }
    }
}

/// Waits for a picture that contains this text.
fn wait_for_picture(console: &mut Console, text: &str) -> Value {
    let mut pictures = std::iter::repeat_with(|| next_picture(console));
    pictures.find(|(_, svg)| svg.contains(text)).unwrap().0
}

fn press_key(console: &mut Console, key: &str) {
    for down in [true, false] {
        console.send(&json!({"type": "key", "key": key, "down": down}));
    }
}

#[test]
fn drawing_is_shown_before_each_prompt_and_at_exit() {
    let mut console =
        Console::new("from turtle import *\nfd(30)\nsety(numinput('', 'Height?', maxval=50))\nexitonclick()");
    assert_eq!(wait_for_picture(&mut console, "\"0,0 30,0\"")["listens"], false);
    console.enter("tall\n99\n40");
    wait_for_picture(&mut console, "\"0,0 30,0 30,-40\"");
    assert_eq!(console.expect_exit(0).matches("Height? ").count(), 3);
}

#[test]
fn turtle_line_is_shown_before_it_is_finished() {
    wait_for_picture(
        &mut Console::new("import turtle\nturtle.forward(1e9)"),
        "<polyline",
    );
}

#[test]
fn turtle_shows_only_finished_frames_when_tracer_is_off() {
    let code = "
from turtle import *
tracer(0)
for frame in range(10 ** 9):
    write(frame)
    update()
    clear()
    sum(range(10 ** 6))
";
    let mut console = Console::new(code);
    for _ in 0..3 {
        assert!(next_picture(&mut console).1.contains("<text"));
    }
}

#[test]
fn turtle_runs_key_click_and_timer_callbacks() {
    let code = "
from turtle import *
def play():
    write('playing')
    while True:
        update()
open('cat.gif', 'wb').write(b'GIF89a\\x28\\0\\x14\\0;')
setup(400, 200); addshape('cat.gif')
cat = Turtle('cat.gif')
cat.onclick(lambda x, y: print('cat', x, y))
onscreenclick(goto)
onkeypress(lambda: 1 / 0, 'x')
onkeypress(play, 'space')
onkey(lambda: sety(70), 'Up')
onkey(bye, 'q')
ontimer(lambda: write('ready'), 10)
listen(); mainloop()
print('over')
";
    let mut console = Console::new(code);
    assert_eq!(wait_for_picture(&mut console, "ready")["listens"], true);
    console.send(&json!({"type": "click", "x": "left"}));
    console.send(&json!({"type": "click", "x": 0.75, "y": 0.25}));
    wait_for_picture(&mut console, "<use href=\"#image-0\" x=\"-20\" y=\"-10\"/>");
    console.send(&json!({"type": "click", "x": 0.525, "y": 0.5}));
    wait_for_picture(&mut console, "\"0,0 100,-50 10,0\"");
    press_key(&mut console, "x");
    press_key(&mut console, " ");
    wait_for_picture(&mut console, "playing");
    press_key(&mut console, "ArrowUp");
    wait_for_picture(&mut console, "10,-70\"");
    press_key(&mut console, "q");
    let output = console.expect_exit(0);
    assert!(
        output.starts_with("cat 10.0 0.0\nTraceback") && output.ends_with("by zero\nover\n"),
        "{output}"
    );
}

#[test]
fn console_shows_each_picture_and_compresses_large_pictures() {
    let code = "
import os, pygal
from PIL import Image
Image.new('RGB', (9, 9)).show()
chart = pygal.Bar()
chart.add('a', [1])
chart.render_to_file('chart.svg')
Image.frombytes('RGB', (800, 800), os.urandom(800 * 800 * 3)).show()
";
    let mut console = Console::new(code);
    for (id, media) in [
        ("chart-1", "image/png"),
        ("chart-2", "image/svg+xml"),
        ("chart-3", "image/jpeg"),
    ] {
        let (event, _) = next_picture(&mut console);
        assert_eq!([&event["id"], &event["media"]], [id, media]);
    }
    console.expect_exit(0);
}

#[test]
fn simulated_button_controls_a_simulated_led() {
    // Hide any real GPIO devices on the test machine.
    let code = "
import glob, signal
from gpiozero import LED, Button
glob.glob = lambda pattern: []
led, button = LED(17), Button(2)
button.when_pressed, button.when_released = led.on, led.off
print('ready')
signal.pause()
";
    let mut console = Console::new(code);
    console.wait_for_output("the pins are simulated");
    console.wait_for_output("ready");
    for (pressed, value) in [(true, 1.0), (false, 0.0)] {
        console.send(&json!({"type": "press", "pin": 99, "pressed": pressed}));
        console.send(&json!({"type": "press", "pin": 2, "pressed": pressed}));
        let expected = json!([
            {"pin": 2, "mode": "input", "value": value, "device": "Button"},
            {"pin": 17, "mode": "output", "value": value, "device": "LED"},
        ]);
        while console.next_event()["pins"] != expected {}
    }
    console.interrupt();
    console.expect_exit(130);
}

#[test]
fn rpi_gpio_uses_the_simulated_pins() {
    let code = "
import glob, signal, sys
import RPi.GPIO as GPIO
glob.glob = lambda pattern: []
GPIO.setmode(GPIO.BOARD)
GPIO.setup(11, GPIO.OUT)
GPIO.setup(12, GPIO.IN, GPIO.PUD_UP)
led = GPIO.PWM(11, 100)
GPIO.add_event_detect(12, GPIO.BOTH, lambda pin: sys.exit(pin) if GPIO.input(pin) else led.start(25))
print('ready')
signal.pause()
";
    let mut console = Console::new(code);
    console.wait_for_output("ready");
    console.send(&json!({"type": "press", "pin": 18, "pressed": true}));
    let expected = json!([
        {"pin": 17, "mode": "output", "value": 0.25, "device": "Pin 11 · GPIO"},
        {"pin": 18, "mode": "input", "value": 1.0, "device": "Pin 12 · GPIO"},
    ]);
    while console.next_event()["pins"] != expected {}
    console.send(&json!({"type": "press", "pin": 18, "pressed": false}));
    console.expect_exit(12);
}

#[test]
fn interrupt_switches_off_gpio_pins_even_if_the_program_catches_it() {
    let code = "
import atexit, gpiod, time
atexit.register(lambda: print('held', list(gpiod.held)))
from gpiozero import LED, Device
from _bramble.lines import LineFactory
Device.pin_factory = LineFactory(['header'])
led = LED(17, initial_value=True)
configure = gpiod.held[17].reconfigure_lines
gpiod.held[17].reconfigure_lines = lambda lines: (configure(lines), print(lines[17].direction.name))
def loop():
    while True:
        time.sleep(0.01)
try:
    print('on')
    loop()
except KeyboardInterrupt:
    loop()
";
    let files = [
        ("handler.py", code),
        ("gpiod.py", include_str!("../kit/fake_gpiod.py")),
    ];
    let mut console = Console::with_files(functions(), &files);
    console.wait_for_output("on\n");
    console.interrupt();
    console.wait_for_output("INPUT\nOUTPUT\n");
    console.interrupt();
    assert!(console.expect_exit(130).contains("held []"));
}

#[test]
fn gpio_2_works_with_a_warning_if_the_pi_allows_i2c() {
    for (allowed, warnings) in [("1", 1), ("", 0)] {
        let code = format!(
            "
import os
os.environ['BRAMBLE_I2C_ALLOWED'] = '{allowed}'
from gpiozero import Button, Device
from _bramble.lines import LineFactory
Device.pin_factory = LineFactory(['header'])
print([pin for pin in (2, 4) if Button(pin)])
"
        );
        let files = [
            ("handler.py", code.as_str()),
            ("gpiod.py", include_str!("../kit/fake_gpiod.py")),
        ];
        let output = Console::with_files(functions(), &files).expect_exit(0);
        assert!(output.contains("[2, 4]"), "{output}");
        assert_eq!(output.matches("until it restarts").count(), warnings, "{output}");
    }
}
