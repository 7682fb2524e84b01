//! Draws the printable card as SVG, with the address, its QR code, sign-in details and the Wi-Fi name. Does no I/O.
//!
//! The card is 130 × 54 mm, as high as a bank card but 50% wider to fit the QR code. One millimetre is four units.

use anyhow::Result;
use qrcode::{Color, QrCode};

use super::Settings;

const WIDTH: f64 = 520.0;
const HEIGHT: f64 = 216.0;
const MARGIN: f64 = 8.0;
/// The side length of the QR code.
const QR_SIZE: f64 = 200.0;
/// The left edge and the width of the text.
const TEXT_LEFT: f64 = MARGIN + QR_SIZE + 12.0;
const TEXT_WIDTH: f64 = WIDTH - TEXT_LEFT - 12.0;
/// The blank border, in modules, that cameras need to detect the QR code.
const QUIET_ZONE: usize = 4;

/// The SVG's title, which also identifies a file as a generated card.
pub(super) const TITLE: &str = "<title>Card of a Bramble to cut out</title>";

/// A line of text.
struct Line {
    y: f64,
    size: f64,
    weight: &'static str,
    text: String,
}

/// Draws the card for these settings. Long text is shrunk and then wrapped.
///
/// # Errors
/// If the address is too long for a QR code.
pub(super) fn draw(settings: &Settings) -> Result<String> {
    let (lines, height) = lines(settings);
    let text: String = lines
        .iter()
        .map(|Line { y, size, weight, text }| {
            let text = escaped(text);
            format!("<text x=\"{TEXT_LEFT}\" y=\"{y:.1}\" font-size=\"{size:.1}\" font-weight=\"{weight}\">{text}</text>\n")
        })
        .collect();
    let code = code(&settings.address())?;
    Ok(format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{}mm\" height=\"{}mm\" viewBox=\"0 0 {WIDTH} {height}\" font-family=\"sans-serif\">\n{TITLE}\n\
         <rect x=\"1\" y=\"1\" width=\"{}\" height=\"{}\" rx=\"12\" fill=\"#fff\" stroke=\"#000\" stroke-dasharray=\"6 4\"/>\n\
         {code}{text}</svg>\n",
        WIDTH / 4.0,
        height / 4.0,
        WIDTH - 2.0,
        height - 2.0,
    ))
}

/// Draws the QR code as a nested SVG of fixed size, in which one unit is one module.
fn code(address: &str) -> Result<String> {
    let code = QrCode::new(address)?;
    let side = code.width() + 2 * QUIET_ZONE;
    let mut path = String::new();
    for (y, row) in code.to_colors().chunks(code.width()).enumerate() {
        let mut x = 0;
        for run in row.chunk_by(|one, other| one == other) {
            if run[0] == Color::Dark {
                let (x, y, length) = (x + QUIET_ZONE, y + QUIET_ZONE, run.len());
                path += &format!("M{x} {y}h{length}v1h-{length}z");
            }
            x += run.len();
        }
    }
    Ok(format!(
        "<svg x=\"{MARGIN}\" y=\"{MARGIN}\" width=\"{QR_SIZE}\" height=\"{QR_SIZE}\" viewBox=\"0 0 {side} {side}\" shape-rendering=\"crispEdges\">\
         <rect width=\"{side}\" height=\"{side}\" fill=\"#fff\"/><path d=\"{path}\"/></svg>\n"
    ))
}

/// The printed hint for finding a bramble that had to choose another name because its own was taken.
const NAME_TAKEN: &str = "Name taken? See bramble-status.txt";

/// Returns the lines of text and the card height that they need.
fn lines(settings: &Settings) -> (Vec<Line>, f64) {
    let wifi = settings.network().map(|name| format!("Wi-Fi: {name}"));
    let texts = [
        (24.0, 13.0, "bold", Some(settings.name().to_owned())),
        (15.0, 11.0, "normal", Some(settings.address())),
        (12.0, 11.0, "normal", Some(settings.how_to_sign_in())),
        (12.0, 11.0, "normal", wifi),
        (11.0, 11.0, "normal", Some(NAME_TAKEN.to_owned())),
    ];
    let (mut lines, mut y) = (Vec::new(), 44.0);
    for (max_size, min_size, weight, text) in texts {
        let Some(text) = text else { continue };
        let size = (TEXT_WIDTH / ems(&text)).clamp(min_size, max_size);
        for text in wrap(&text, TEXT_WIDTH / size) {
            lines.push(Line {
                y,
                size,
                weight,
                text,
            });
            y += size * 1.3;
        }
        y += 24.0 - size * 0.65;
    }
    let bottom = lines.last().map_or(0.0, |line: &Line| line.y);
    (lines, HEIGHT.max((bottom + 20.0).ceil()))
}

/// Splits `text` into lines that fit.
fn wrap(text: &str, max_width: f64) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut line_width = 0.0;
    for letter in text.chars() {
        let letter_width = width(letter);
        if line_width + letter_width > max_width && line_width > 0.0 {
            parts.push(String::new());
            line_width = 0.0;
        }
        line_width += letter_width;
        parts.last_mut().expect("begins with one").push(letter);
    }
    parts
}

fn ems(text: &str) -> f64 {
    text.chars().map(width).sum()
}

/// Returns an upper bound for a character's width, in ems. The printer's font is unknown, so this assumes the widest
/// common one, DejaVu Sans Bold.
fn width(letter: char) -> f64 {
    match letter {
        'i' | 'j' | 'l' | 'I' | '.' | ',' | ':' | ';' | '\'' | '|' | ' ' | '!' => 0.4,
        'f' | 'r' | 't' | '/' | '-' => 0.5,
        'm' | 'M' | 'w' | 'W' | '@' | '%' => 1.12,
        'A'..='Z' | '&' | '#' | '+' | '=' | '<' | '>' | '~' => 0.85,
        ' '..='~' => 0.73,
        _ => 1.3,
    }
}

/// Escapes text for XML. Control characters are replaced, because XML forbids them even when escaped.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for letter in text.chars() {
        match letter {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '\u{fffe}' | '\u{ffff}' => escaped.push('\u{fffd}'),
            letter if letter.is_control() => escaped.push('\u{fffd}'),
            letter => escaped.push(letter),
        }
    }
    escaped
}

#[cfg(test)]
mod tests;
