//! `caesar`: the Caesar cipher, which shifts each letter along the alphabet.

use crate::builtin::call::{Call, CallResponse, Reply};

pub(crate) fn handle(call: &Call) -> Reply {
    let shift = call.number("shift", -25..=25, 3)?;
    let text = call.text("some text")?;
    Ok(CallResponse::text(shift_letters(text, shift)))
}

fn shift_letters(text: &str, shift: i16) -> String {
    let places = u8::try_from(shift.rem_euclid(26)).unwrap_or_default();
    let rotate = |letter: u8, first: u8| char::from(first + (letter - first + places) % 26);
    text.chars()
        .map(|c| match u8::try_from(c) {
            Ok(letter @ b'a'..=b'z') => rotate(letter, b'a'),
            Ok(letter @ b'A'..=b'Z') => rotate(letter, b'A'),
            _ => c,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shifting_back_restores_the_text() {
        let text = "Veni, vidi, vici! äöü xyz";
        assert_eq!(shift_letters("xyz", 3), "abc");
        assert_eq!(shift_letters(&shift_letters(text, 7), -7), text);
    }
}
