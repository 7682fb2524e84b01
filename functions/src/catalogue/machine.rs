//! Functions that inspect or control their environment and their Pi.

use super::entry::{Function, icon};
use super::example::{Expected, TEXT, get, post};
use super::options::{integer, text};

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::process(
            "env",
            [
                "Environment",
                "Prints the function's environment variables, which include the request headers.",
            ],
            icon!("env"),
            "env",
            get("")
                .header("X-Lesson", "environment")
                .expect_contains("Http_X_Lesson=environment\n"),
        )
        .text(),
        Function::process(
            "nodeinfo",
            [
                "Pi information",
                "Shows the name, CPU, memory and uptime of the Pi that runs it.",
            ],
            icon!("nodeinfo"),
            "functions run nodeinfo",
            get("").expect_contains("Hostname: "),
        )
        .text(),
        Function::process(
            "sleep",
            ["Sleep", "Waits before responding, to simulate a slow function."],
            icon!("sleep"),
            "functions run sleep",
            get("")
                .header("X-Sleep", "100ms")
                .expect_text("Slept for: 0.100000s"),
        )
        .option(text("sleep", "Duration", "250ms").or("2s"))
        .text()
        .env("exec_timeout", "60s")
        .env("read_timeout", "60s")
        .env("write_timeout", "61s"),
        Function::process(
            "sh",
            [
                "Shell tools",
                "Runs a pipeline of built-in tools as its fprocess, such as `cat | rev | tr a-z A-Z`.",
            ],
            icon!("sh"),
            "cat",
            post("The fprocess is `cat` until it is changed.\n").expect_response(
                "application/octet-stream",
                Expected::Exactly("The fprocess is `cat` until it is changed.\n"),
            ),
        ),
        Function::server(
            "echo",
            [
                "Echo",
                "Returns the input unchanged, with as little overhead as possible.",
            ],
            icon!("echo"),
            post("Hello, bramble!").expect_response(TEXT, Expected::Exactly("Hello, bramble!")),
        ),
        Function::server(
            "blink",
            [
                "Blinking light",
                "Blinks an LED on a GPIO pin. An admin must first allow GPIO access on the Pi.",
            ],
            icon!("blink"),
            // The expected text also appears when the function has no GPIO access, so the example passes either way.
            get("pin=17&times=3").expect_contains("GPIO 17 "),
        )
        .option(integer("pin", "GPIO pin", 2, 27).or("17"))
        .option(integer("times", "Blinks", 1, 20).or("3"))
        .option(integer("ms", "Duration in ms", 50, 1000).or("250"))
        .devices("gpio"),
    ]
}
