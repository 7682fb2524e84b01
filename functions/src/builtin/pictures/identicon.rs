//! `identicon`: draws an avatar whose pattern and colour are derived from a name.

use sha2::{Digest, Sha256};

use super::{SVG, two_colour_png, wants_png};
use crate::builtin::call::{Call, CallResponse, Reply};

/// The grid's side length, for a 5 × 5 pattern with a one-cell margin.
const CELLS: usize = 7;

const BACKGROUND: [u8; 3] = [0xf2, 0xf2, 0xf2];

pub(crate) fn handle(call: &Call) -> Reply {
    let scale = call.number("scale", 1..=64, 32)?;
    let png = wants_png(call, false)?;
    let digest = Sha256::digest(call.line("a name")?);
    let ink = colour(digest[30], digest[31]);
    let inked = |x: usize, y: usize| {
        if !(1..=5).contains(&x) || !(1..=5).contains(&y) {
            return false;
        }
        // The right half mirrors the left one.
        let column = if x <= 3 { x - 1 } else { 5 - x };
        digest[column * 5 + y - 1] % 2 == 0
    };
    if png {
        return Ok(two_colour_png(CELLS, scale, [ink, BACKGROUND], inked));
    }
    let mut path = String::new();
    for y in 0..CELLS {
        for x in 0..CELLS {
            if inked(x, y) {
                path += &format!("M{x} {y}h1v1h-1z");
            }
        }
    }
    let side = CELLS * scale;
    Ok(CallResponse::new(
        SVG,
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{side}\" height=\"{side}\" viewBox=\"0 0 {CELLS} {CELLS}\" \
             shape-rendering=\"crispEdges\">\n<path fill=\"{}\" d=\"M0 0h{CELLS}v{CELLS}H0z\"/>\n<path fill=\"{}\" \
             d=\"{path}\"/>\n</svg>\n",
            hex(BACKGROUND),
            hex(ink)
        ),
    ))
}

/// Returns a saturated colour, with one high, one low and one intermediate channel.
fn colour(choice: u8, between: u8) -> [u8; 3] {
    let (full, middle, low) = (0xc8, 0x30 + between / 2, 0x30);
    match choice % 6 {
        0 => [full, middle, low],
        1 => [middle, full, low],
        2 => [low, full, middle],
        3 => [low, middle, full],
        4 => [middle, low, full],
        _ => [full, low, middle],
    }
}

pub(super) fn hex([red, green, blue]: [u8; 3]) -> String {
    format!("#{red:02x}{green:02x}{blue:02x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identicon_is_determined_by_the_name() {
        let picture = |name: &str| handle(&Call::post(name.as_bytes(), "")).unwrap().body;
        assert_eq!(picture("Ada"), picture("Ada"));
        assert_ne!(picture("Ada"), picture("Grace"));
    }

    #[test]
    fn png_is_valid_and_has_the_requested_size() {
        let png = handle(&Call::post(b"Ada", "format=png&scale=3")).unwrap();
        assert_eq!(png.content_type, "image/png");
        let image = image::load_from_memory(&png.body).unwrap();
        assert_eq!((image.width(), image.height()), (21, 21));
    }
}
