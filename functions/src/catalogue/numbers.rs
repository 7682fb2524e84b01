//! Functions that work with numbers.

use super::entry::{Function, icon};
use super::example::{Expected, get, post};
use super::options::{date, number, select, text};

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::server(
            "primes",
            [
                "Prime numbers",
                "Counts the primes below a number. It is deliberately slow, to keep a CPU busy.",
            ],
            icon!("primes"),
            post("1000000")
                .expect_text("There are 78498 prime numbers below 1000000. The largest is 999983.\n"),
        )
        .memory("32Mi"),
        Function::server(
            "dice",
            [
                "Dice",
                "Rolls dice, such as 2d6+1. The same seed always gives the same result.",
            ],
            icon!("dice"),
            post("3d6").query("seed=bramble").expect_text("4 + 1 + 6 = 11\n"),
        )
        .option(text("seed", "Seed", "42")),
        Function::server(
            "temperature",
            [
                "Temperature",
                "Converts a temperature between Celsius, Fahrenheit and kelvin.",
            ],
            icon!("temperature"),
            post("68 F").expect_text("20 °C = 68 °F = 293.15 K\n"),
        ),
        Function::server(
            "moon",
            [
                "Moon phase",
                "Shows the phase of the moon today or on any other day.",
            ],
            icon!("moon"),
            get("date=1969-07-20")
                .expect_text("1969-07-20: waxing crescent 🌒, 33% lit, 5.8 days after new moon\n"),
        )
        .option(date("date", "Date", "2000-01-01")),
        Function::server(
            "tone",
            [
                "Tones",
                "Plays notes such as C4 E4 G4 as a WAV file. Without notes, it plays a single tone.",
            ],
            icon!("tone"),
            post("C4 E4 G4:2").expect_response(
                "audio/wav",
                Expected::Sha256("ac47eb6d1a947a1491de3ad0509127b61803dce1c5c82787b39cc474de799dfb"),
            ),
        )
        .option(select("wave", "Waveform", &["sine", "square", "triangle", "sawtooth"]).or("sine"))
        .option(number("frequency", "Single tone: hertz", 20.0, 10_000.0).or("440"))
        .option(number("seconds", "Single tone: seconds", 0.05, 10.0).or("1")),
        Function::process(
            "shasum",
            ["Checksum", "Returns the SHA-512 checksum of the input."],
            icon!("shasum"),
            "sha512sum",
            post("bramble").expect_text(
                "0f39c94ac9fbfca3299357464693c0dd13a43bfac78f046ece0840e8f02ab945\
                 189042cca5e70c02a064a5ead3ea4faf9f07ca3b15252dbd091ba2d01a0f183e  -\n",
            ),
        )
        .text(),
    ]
}
