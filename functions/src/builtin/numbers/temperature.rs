//! `temperature`: converts between Celsius, Fahrenheit and kelvin.

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

/// 0 K in degrees Celsius.
const ABSOLUTE_ZERO: f64 = -273.15;

pub(crate) fn handle(call: &Call) -> Reply {
    let text = call.line("a temperature such as 20 C, 68 F or 293.15 K")?.trim();
    let celsius = read(text).ok_or_else(|| {
        CallError::new(format!(
            "`{text}` is not a valid temperature; use a value such as 20 C, 68 F or 293.15 K."
        ))
    })?;
    if celsius < ABSOLUTE_ZERO - 1e-9 {
        return Err(CallError::new(format!(
            "Nothing is that cold: the lowest possible temperature is {ABSOLUTE_ZERO} °C."
        )));
    }
    Ok(CallResponse::text(format!(
        "{} °C = {} °F = {} K\n",
        format_number(celsius),
        format_number(celsius * 1.8 + 32.0),
        format_number(celsius - ABSOLUTE_ZERO)
    )))
}

/// Parses a temperature and returns it in degrees Celsius, which is also the default unit.
fn read(text: &str) -> Option<f64> {
    let text = text.replace(',', ".");
    let digits = text.trim_end_matches(|c: char| c.is_alphabetic() || c == '°' || c == ' ');
    let number: f64 = digits
        .trim()
        .parse()
        .ok()
        .filter(|number: &f64| number.abs() < 1e9)?;
    match text[digits.len()..]
        .trim()
        .trim_start_matches('°')
        .to_ascii_uppercase()
        .as_str()
    {
        "" | "C" => Some(number),
        "F" => Some((number - 32.0) / 1.8),
        "K" => Some(number + ABSOLUTE_ZERO),
        _ => None,
    }
}

/// Formats a number with up to two decimal places.
fn format_number(number: f64) -> String {
    let text = format!("{number:.2}");
    let text = text.trim_end_matches('0').trim_end_matches('.');
    if text == "-0" {
        "0".to_owned()
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(text: &str) -> Result<String, String> {
        match handle(&Call::post(text.as_bytes(), "")) {
            Ok(response) => Ok(String::from_utf8(response.body).unwrap()),
            Err(error) => Err(error.sentence),
        }
    }

    #[test]
    fn units_convert_both_ways() {
        assert_eq!(convert("100 °C").unwrap(), "100 °C = 212 °F = 373.15 K\n");
        assert_eq!(convert("32F\n").unwrap(), "0 °C = 32 °F = 273.15 K\n");
        assert_eq!(convert("0 K").unwrap(), "-273.15 °C = -459.67 °F = 0 K\n");
        assert_eq!(convert("36,6").unwrap(), "36.6 °C = 97.88 °F = 309.75 K\n");
    }

    #[test]
    fn impossible_temperatures_are_refused() {
        assert!(convert("-300 C").unwrap_err().contains("cold"));
        assert!(convert("warm").unwrap_err().contains("not a valid temperature"));
        assert!(convert("20 X").unwrap_err().contains("not a valid temperature"));
    }
}
