//! `left-pad`: pads every line on the left to a given length.

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

pub(crate) fn handle(call: &Call) -> Reply {
    let width = call.number("width", 1..=200, 20)?;
    let fill = call.option("with").unwrap_or(" ");
    let mut characters = fill.chars();
    let (Some(fill), None) = (characters.next(), characters.next()) else {
        return Err(CallError::new(format!(
            "with is `{fill}`, but it must be a single character."
        )));
    };
    let mut padded = String::new();
    let mut lines = call.text("some text")?.split_inclusive('\n');
    // Limit the line count, because padding can make the output much larger than the input.
    if lines.clone().count() > 10_000 {
        return Err(CallError::new("The input has more than 10000 lines.".to_owned()));
    }
    lines.try_for_each(|line| {
        let length = line.trim_end_matches(['\n', '\r']).chars().count();
        padded.extend(std::iter::repeat_n(fill, width - length.min(width)));
        padded += line;
        Ok(())
    })?;
    Ok(CallResponse::text(padded))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_right_aligned() {
        let padded = handle(&Call::post("1\n22\nüüüüü".as_bytes(), "width=4&with=0")).unwrap();
        assert_eq!(String::from_utf8(padded.body).unwrap(), "0001\n0022\nüüüüü");
        assert!(handle(&Call::post(b"1", "with=ab")).is_err());
    }
}
