//! Functions that draw pictures, or change them.

pub(super) mod identicon;
pub(super) mod palette;
pub(super) mod photo;
pub(super) mod qrcode;

use png::{BitDepth, ColorType, Compression, Encoder};

use super::call::{Call, CallError, CallResponse};

const PNG: &str = "image/png";
const SVG: &str = "image/svg+xml";

/// Returns whether the caller wants PNG rather than SVG, based on `?format=`, then the `Accept` header, then `default`.
fn wants_png(call: &Call, default: bool) -> Result<bool, CallError> {
    let accepts = call.header("accept").unwrap_or_default();
    let preferred = if accepts.starts_with(PNG) {
        true
    } else if accepts.starts_with(SVG) {
        false
    } else {
        default
    };
    call.choice("format", &[("png", true), ("svg", false)], preferred)
}

/// Renders a square grid as a PNG. `inked` selects the cells that get the first colour, and `scale` is the cell size in
/// pixels.
fn two_colour_png(
    cells: usize,
    scale: usize,
    colours: [[u8; 3]; 2],
    inked: impl Fn(usize, usize) -> bool,
) -> CallResponse {
    let side = cells * scale;
    let mut file = Vec::new();
    let length = u32::try_from(side).expect("the callers' limits are far below");
    let mut encoder = Encoder::new(&mut file, length, length);
    encoder.set_color(ColorType::Indexed);
    encoder.set_depth(BitDepth::One);
    encoder.set_palette(colours.concat());
    encoder.set_compression(Compression::High);
    let row_bytes = side.div_ceil(8);
    let mut data = vec![0; row_bytes * side];
    for y in 0..side {
        for x in 0..side {
            if !inked(x / scale, y / scale) {
                data[y * row_bytes + x / 8] |= 0x80 >> (x % 8);
            }
        }
    }
    encoder
        .write_header()
        .and_then(|mut writer| writer.write_image_data(&data))
        .expect("a Vec takes everything, and the data are as long as the header says");
    CallResponse::new(PNG, file)
}
