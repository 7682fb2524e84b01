//! A light for laptops and demos: one line of a terminal, rewritten at each change.

use std::io::Write;

use super::{Lamp, LightError};
use crate::light::{Frame, Rgb};

/// Draws the LED and the strip in colour on one terminal line.
pub struct Terminal<W: Write + Send> {
    writer: W,
}

impl<W: Write + Send> Terminal<W> {
    /// Creates a lamp that draws to `writer`.
    pub fn new(writer: W) -> Self {
        Self { writer }
    }

    fn write(&mut self, line: &str) -> Result<(), LightError> {
        self.writer
            .write_all(line.as_bytes())
            .and_then(|()| self.writer.flush())
            .map_err(|source| LightError::from_io("the terminal", "tty", source))
    }
}

impl<W: Write + Send> Lamp for Terminal<W> {
    fn show(&mut self, frame: &Frame) -> Result<(), LightError> {
        self.write(&format!("\r{}", line(frame)))
    }
}

/// Clears the line for later output.
impl<W: Write + Send> Drop for Terminal<W> {
    fn drop(&mut self) {
        let _ = self.write("\r\x1b[K");
    }
}

impl<W: Write + Send> std::fmt::Debug for Terminal<W> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Terminal")
    }
}

/// Renders a frame with ANSI colours, without a trailing newline.
fn line(frame: &Frame) -> String {
    let dot = |character: char, colour: Rgb| {
        // Boost low values, which are visible on an LED but look black in a terminal.
        let boost = |channel: u8| {
            if channel == 0 {
                0
            } else {
                55 + u16::from(channel) * 200 / 255
            }
        };
        match colour {
            Rgb::OFF => format!("\x1b[38;5;238m{character}"),
            Rgb { red, green, blue } => {
                format!(
                    "\x1b[38;2;{};{};{}m{character}",
                    boost(red),
                    boost(green),
                    boost(blue)
                )
            }
        }
    };
    let strip: Vec<String> = frame.strip.iter().map(|pixel| dot('■', *pixel)).collect();
    format!("{}  {}\x1b[0m\x1b[K", dot('●', frame.colour), strip.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_overwrite_a_single_line() {
        let mut text = Vec::new();
        let mut lamp = Terminal::new(&mut text);
        let mut frame = Frame {
            colour: Rgb::new(255, 0, 0),
            ..Frame::DARK
        };
        frame.strip[7] = Rgb::new(0, 0, 1);
        lamp.show(&frame).unwrap();
        drop(lamp);
        let text = String::from_utf8(text).unwrap();
        assert!(
            text.starts_with("\r\x1b[38;2;255;0;0m●  \x1b[38;5;238m■ "),
            "{text:?}"
        );
        assert!(text.contains("\x1b[38;2;0;0;55m■\x1b[0m"), "{text:?}");
        assert!(!text.contains('\n'));
        assert!(text.ends_with("\r\x1b[K"));
    }
}
