//! Functions that transform text.

use super::entry::{Function, icon};
use super::example::{Expected, post};
use super::options::{checkbox, integer, select, text};

/// The output of `figlet` for a word.
const LETTERS: &str = r" ____                      _     _
| __ ) _ __ __ _ _ __ ___ | |__ | | ___
|  _ \| '__/ _` | '_ ` _ \| '_ \| |/ _ \
| |_) | | | (_| | | | | | | |_) | |  __/
|____/|_|  \__,_|_| |_| |_|_.__/|_|\___|

";

/// The output of `cows`.
const COW: &str = r" __________________
< Every Pi counts. >
 ------------------
        \    ^__^
         \   (oo)\_________
             (__)\  (_)    )\/\
                  ||-----w|
                  ||     ||
";

/// The output of `markdown`.
const PAGE: &str = "<h1>Bramble</h1>\n<p>Many <em>small</em> computers, <strong>one</strong> big one.</p>\n";

/// The output of `wordcount`.
const REPORT: &str = "lines       1
words       7
different   5
characters  35
reading     under a minute
     3  the
     1  merrier
";

/// The output of `csv2json` for a table.
const TABLE: &str = r#"[
  {
    "name": "pi-3b",
    "ram": 1024
  },
  {
    "name": "pi-4b",
    "ram": 4096
  }
]
"#;

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::server(
            "figlet",
            ["Big letters", "Draws text in large ASCII letters."],
            icon!("figlet"),
            post("Bramble").expect_text(LETTERS),
        )
        .option(select("font", "Font", &["standard", "small", "big", "slant"]).or("standard"))
        .option(integer("width", "Line width", 20, 400).or("80")),
        Function::server(
            "cows",
            [
                "Talking animals",
                "Shows your text in the speech bubble of a cow or another animal.",
            ],
            icon!("cows"),
            post("Every Pi counts.").expect_text(COW),
        )
        .option(
            select(
                "animal",
                "Animal",
                &["cow", "cat", "penguin", "dragon", "raspberry"],
            )
            .or("cow"),
        ),
        Function::server(
            "left-pad",
            ["Left-pad", "Pads each line to a fixed width."],
            icon!("left-pad"),
            post("7\n42\n1024\n")
                .query("width=6&with=0")
                .expect_text("000007\n000042\n001024\n"),
        )
        .option(integer("width", "Width", 1, 200).or("20"))
        .option(text("with", "Padding character", ".").or(" ")),
        Function::server(
            "markdown",
            ["Markdown", "Converts Markdown to HTML."],
            icon!("markdown"),
            post("# Bramble\n\nMany *small* computers, **one** big one.\n")
                .content_type("text/markdown")
                .expect_response("text/html; charset=utf-8", Expected::Exactly(PAGE)),
        ),
        Function::server(
            "wordcount",
            [
                "Word count",
                "Counts lines, words and characters, and lists the most frequent words.",
            ],
            icon!("wordcount"),
            post("The more the merrier, said the Pi.\n")
                .query("top=2")
                .expect_text(REPORT),
        )
        .option(integer("top", "Words to list", 0, 100).or("5")),
        Function::server(
            "morse",
            ["Morse code", "Converts text to Morse code and back."],
            icon!("morse"),
            post("SOS Pi").expect_text("... --- ... / .--. ..\n"),
        )
        .option(select("mode", "Direction", &["encode", "decode"])),
        Function::server(
            "caesar",
            [
                "Caesar cipher",
                "Encrypts text by shifting each letter along the alphabet. A negative shift decrypts it.",
            ],
            icon!("caesar"),
            post("Meet me at the Pi")
                .query("shift=3")
                .expect_text("Phhw ph dw wkh Sl"),
        )
        .option(integer("shift", "Shift", -25, 25).or("3")),
        Function::server(
            "base64",
            ["Base64", "Encodes data as Base64, or decodes it."],
            icon!("base64"),
            post("Hello, bramble!").expect_text("SGVsbG8sIGJyYW1ibGUh\n"),
        )
        .option(checkbox("mode", "Decode", &["encode", "decode"])),
        Function::server(
            "jq",
            ["JSON query", "Filters and transforms JSON with a jq expression."],
            icon!("jq"),
            post(r#"{"pis": [{"name": "pi-3b", "ram": 1024}, {"name": "pi-4b", "ram": 4096}]}"#)
                .content_type("application/json")
                .header("X-Filter", ".pis | map(select(.ram > 2000)) | .[].name")
                .expect_response("application/json", Expected::Exactly("\"pi-4b\"\n")),
        )
        .option(text("filter", "Filter", ".pis[0]").or("."))
        .memory("64Mi"),
        Function::server(
            "csv2json",
            [
                "CSV to JSON",
                "Converts CSV to JSON, including files saved by Excel.",
            ],
            icon!("csv2json"),
            post("name,ram\npi-3b,1024\npi-4b,4096\n")
                .content_type("text/csv")
                .expect_response("application/json", Expected::Exactly(TABLE)),
        )
        .option(select("separator", "Separator", &["comma", "semicolon", "tab"]))
        .option(select("decimal", "Decimal mark", &["point", "comma"])),
    ]
}
