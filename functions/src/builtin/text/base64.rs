//! `base64`: encodes and decodes base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

pub(crate) fn handle(call: &Call) -> Reply {
    let decode = call.choice("mode", &[("encode", false), ("decode", true)], false)?;
    let input = if call.body.is_empty() {
        call.text("some text")?.as_bytes()
    } else {
        &call.body
    };
    if !decode {
        return Ok(CallResponse::text(STANDARD.encode(input) + "\n"));
    }
    let letters: Vec<u8> = input
        .iter()
        .copied()
        .filter(|byte| !byte.is_ascii_whitespace())
        .collect();
    let bytes = STANDARD
        .decode(letters)
        .map_err(|error| CallError::new(format!("The input is not valid base64: {error}.")))?;
    Ok(match String::from_utf8(bytes) {
        Ok(text) => CallResponse::text(text),
        Err(error) => CallResponse::new("application/octet-stream", error.into_bytes()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_and_decoding_round_trip() {
        let encoded = handle(&Call::post(b"\x00\xffbramble", "")).unwrap().body;
        assert_eq!(encoded, b"AP9icmFtYmxl\n");
        let decoded = handle(&Call::post(&encoded, "mode=decode")).unwrap();
        assert_eq!(decoded.body, b"\x00\xffbramble");
        assert_eq!(decoded.content_type, "application/octet-stream");
        assert!(handle(&Call::post(b"!", "mode=decode")).is_err());
    }
}
