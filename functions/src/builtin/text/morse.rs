//! `morse`: converts text to dots and dashes, and back.

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

const SIGNS: &str = "A.- B-... C-.-. D-.. E. F..-. G--. H.... I.. J.--- K-.- L.-.. M-- N-. O--- P.--. Q--.- R.-. \
    S... T- U..- V...- W.-- X-..- Y-.-- Z--.. 0----- 1.---- 2..--- 3...-- 4....- 5..... 6-.... 7--... 8---.. 9----. \
    ,--..-- ?..--.. !-.-.-- /-..-. @.--.-. =-...- +.-.-. :---... '.----. \".-..-.";

/// The codes for `.` and `-`. They are listed separately, because [`SIGNS`] uses those two characters as Morse symbols.
const SPECIAL: [(char, &str); 2] = [('.', ".-.-.-"), ('-', "-....-")];

fn signs() -> impl Iterator<Item = (char, &'static str)> {
    let regular = SIGNS.split(' ').filter_map(|sign| {
        let letter = sign.chars().next()?;
        Some((letter, &sign[letter.len_utf8()..]))
    });
    regular.chain(SPECIAL)
}

pub(crate) fn handle(call: &Call) -> Reply {
    let text = call.line("some text or Morse code")?;
    let is_code = text.chars().all(|c| ".-/ \n\r".contains(c));
    let should_decode = call.choice("mode", &[("encode", false), ("decode", true)], is_code)?;
    let mut lines = Vec::new();
    for line in text.lines() {
        lines.push(if should_decode {
            decode(line)?
        } else {
            encode(line)?
        });
    }
    Ok(CallResponse::text(lines.join("\n") + "\n"))
}

fn encode(line: &str) -> Result<String, CallError> {
    let mut words = Vec::new();
    for word in line.split_whitespace() {
        let mut letters = Vec::new();
        for c in word.chars() {
            let known = signs().find(|(letter, _)| *letter == c.to_ascii_uppercase());
            let (_, sign) =
                known.ok_or_else(|| CallError::new(format!("There is no Morse code for `{c}`.")))?;
            letters.push(sign);
        }
        words.push(letters.join(" "));
    }
    Ok(words.join(" / "))
}

fn decode(line: &str) -> Result<String, CallError> {
    let mut text = String::new();
    for sign in line.split_whitespace() {
        if sign == "/" {
            text.push(' ');
            continue;
        }
        let known = signs().find(|(_, known)| *known == sign);
        let (letter, _) =
            known.ok_or_else(|| CallError::new(format!("`{sign}` is not valid Morse code.")))?;
        text.push(letter);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_character_round_trips() {
        let all: String = signs().map(|(letter, _)| letter).collect();
        assert_eq!(decode(&encode(&all).unwrap()).unwrap(), all);
        assert!(encode("ü").is_err());
        assert!(decode("......--").is_err());
    }
}
