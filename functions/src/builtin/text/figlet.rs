//! `figlet`: draws text in large ASCII-art letters.

use figlet_rs::FIGlet;

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

type Font = fn() -> Result<FIGlet, String>;

const FONTS: [(&str, Font); 4] = [
    ("standard", FIGlet::standard),
    ("small", FIGlet::small),
    ("big", FIGlet::big),
    ("slant", FIGlet::slant),
];

pub(crate) fn handle(call: &Call) -> Reply {
    let font = call.choice("font", &FONTS, FIGlet::standard)?;
    let width = call.number("width", 20..=400, 80)?;
    let font = font().expect("the fonts come with the program");
    let mut drawn = String::new();
    for line in call.line("some text")?.lines() {
        let mut words = line.split_whitespace().peekable();
        // Put as many words on each line as fit.
        while let Some(word) = words.next() {
            let mut part = word.to_owned();
            let mut letters = draw(&font, &part)?;
            while let Some(next) = words.peek() {
                part = format!("{part} {next}");
                let longer = draw(&font, &part)?;
                if longer.lines().any(|line| line.chars().count() > width) {
                    break;
                }
                letters = longer;
                words.next();
            }
            drawn += &letters;
        }
    }
    Ok(CallResponse::text(drawn))
}

fn draw(font: &FIGlet, text: &str) -> Result<String, CallError> {
    let unknown = || {
        CallError::new(format!(
            "The font cannot draw `{text}`; it only supports English letters."
        ))
    };
    let figure = font.convert(text).ok_or_else(unknown)?.as_str();
    let lines = figure.lines().map(|line| line.trim_end().to_owned() + "\n");
    Ok(lines.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_font_draws_within_the_width() {
        for (name, _) in FONTS {
            let drawn = handle(&Call::post(
                b"Big words are drawn below",
                &format!("font={name}&width=60"),
            ))
            .unwrap();
            let text = String::from_utf8(drawn.body).unwrap();
            assert!(text.lines().count() > 8, "{text}");
            assert!(text.lines().all(|line| line.chars().count() <= 60), "{text}");
        }
    }
}
