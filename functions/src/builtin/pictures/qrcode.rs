//! `qrcode`: encodes text, such as a URL, as a QR code.

use qrcode::{Color, EcLevel, QrCode};

use super::{SVG, two_colour_png, wants_png};
use crate::builtin::call::{Call, CallError, CallResponse, Reply};

/// The blank border, in cells, that scanners need to detect the code.
const QUIET_ZONE: usize = 4;

pub(crate) fn handle(call: &Call) -> Reply {
    let scale = call.number("scale", 1..=32, 8)?;
    let levels = [
        ("low", EcLevel::L),
        ("medium", EcLevel::M),
        ("quartile", EcLevel::Q),
        ("high", EcLevel::H),
    ];
    let level = call.choice("level", &levels, EcLevel::M)?;
    let png = wants_png(call, true)?;
    let text = call.line("some text or a URL")?;
    let code = QrCode::with_error_correction_level(text, level).map_err(|_| {
        CallError::new("The text is too long for a QR code, which holds about 2,000 characters.".to_owned())
    })?;
    let width = code.width();
    let cells = width + 2 * QUIET_ZONE;
    let colours = code.to_colors();
    let dark = |x: usize, y: usize| {
        let inside =
            (QUIET_ZONE..QUIET_ZONE + width).contains(&x) && (QUIET_ZONE..QUIET_ZONE + width).contains(&y);
        inside && colours[(y - QUIET_ZONE) * width + x - QUIET_ZONE] == Color::Dark
    };
    if png {
        return Ok(two_colour_png(cells, scale, [[0; 3], [0xff; 3]], dark));
    }
    let mut path = String::new();
    for y in 0..cells {
        for x in 0..cells {
            if dark(x, y) {
                path += &format!("M{x} {y}h1v1h-1z");
            }
        }
    }
    let side = cells * scale;
    Ok(CallResponse::new(
        SVG,
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{side}\" height=\"{side}\" viewBox=\"0 0 {cells} {cells}\" \
             shape-rendering=\"crispEdges\">\n<path fill=\"#fff\" d=\"M0 0h{cells}v{cells}H0z\"/>\n<path d=\"{path}\"/>\n\
             </svg>\n"
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_accepted_up_to_the_qr_code_capacity() {
        let longest = vec![b'a'; 2331];
        let png = handle(&Call::post(&longest, "")).unwrap();
        let image = image::load_from_memory(&png.body).unwrap();
        assert_eq!(image.width(), (177 + 8) * 8);
        assert!(handle(&Call::post(&[b'a'; 2332], "")).is_err());
    }
}
