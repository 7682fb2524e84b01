//! `resize` and `grayscale`: transform a PNG or JPEG and return it in the same format. Both fit within the memory of
//! the smallest Pi.
//!
//! Oversized pictures are rejected before they are decoded, based on the size in their header.

use std::io::Cursor;

use image::codecs::jpeg::JpegEncoder;
use image::codecs::png::PngEncoder;
use image::imageops::{self, FilterType};
use image::metadata::Orientation;
use image::{DynamicImage, ImageBuffer, ImageDecoder, ImageEncoder, ImageFormat, ImageReader, Pixel};

use super::PNG;
use crate::builtin::call::{Call, CallError, CallResponse, Reply};

/// The maximum pixel count of an input picture.
const MAX_PIXELS: u64 = 20_000_000;

/// The maximum decoded size, which is 20 million pixels of three bytes each.
const MAX_DECODED_BYTES: u64 = 60_000_000;

/// The maximum pixel count of a resized picture.
const MAX_OUTPUT_PIXELS: u64 = 4_000_000;

/// Quality of a JPEG, in percent.
const QUALITY: u8 = 85;

/// Applies an expression to each 8-bit pixel format, converting other formats to RGBA. `DynamicImage`'s own methods
/// would generate code for all ten formats.
macro_rules! with_pixels {
    ($picture:expr, $buffer:ident => $made:expr) => {
        match $picture {
            DynamicImage::ImageLuma8($buffer) => DynamicImage::ImageLuma8($made),
            DynamicImage::ImageLumaA8($buffer) => DynamicImage::ImageLumaA8($made),
            DynamicImage::ImageRgb8($buffer) => DynamicImage::ImageRgb8($made),
            other => {
                let $buffer = other.into_rgba8();
                DynamicImage::ImageRgba8($made)
            }
        }
    };
}

pub(crate) fn resize(call: &Call) -> Reply {
    let width = call.number("width", 0..=4000, 0)?;
    let height = call.number("height", 0..=4000, 0)?;
    let header = read_header(&call.body)?;
    let (old_width, old_height) = header.upright_size();
    let (width, height) = output_size((old_width, old_height), (width, height))?;
    // Resize in the stored orientation and rotate afterwards, when the picture is small.
    let (across, down) = if header.is_sideways() {
        (height, width)
    } else {
        (width, height)
    };
    let picture = decode(call)?;
    let picture = if width <= old_width && height <= old_height {
        // Unlike `resize`, `thumbnail` needs no floating-point copy, which is four times as large.
        with_pixels!(picture, buffer => imageops::thumbnail(&buffer, across, down))
    } else {
        with_pixels!(picture, buffer => imageops::resize(&buffer, across, down, FilterType::Triangle))
    };
    encode(&apply_orientation(picture, header.orientation), header.format)
}

pub(crate) fn grayscale(call: &Call) -> Reply {
    let header = read_header(&call.body)?;
    let picture = match decode(call)? {
        DynamicImage::ImageRgb8(picture) => convert_in_place(picture, DynamicImage::into_luma8).into(),
        DynamicImage::ImageRgba8(picture) => convert_in_place(picture, DynamicImage::into_luma_alpha8).into(),
        other if other.color().has_alpha() => other.into_luma_alpha8().into(),
        other => other.into_luma8().into(),
    };
    encode(&apply_orientation(picture, header.orientation), header.format)
}

/// Converts to a smaller pixel format in the same buffer, because a second picture may not fit beside the first.
fn convert_in_place<Old: Pixel<Subpixel = u8>, New: Pixel<Subpixel = u8>>(
    picture: ImageBuffer<Old, Vec<u8>>,
    convert: fn(DynamicImage) -> ImageBuffer<New, Vec<u8>>,
) -> ImageBuffer<New, Vec<u8>>
where
    DynamicImage: From<ImageBuffer<Old, Vec<u8>>>,
{
    const STRIP_PIXELS: usize = 1 << 16;
    let (width, height) = picture.dimensions();
    let (old, new) = (usize::from(Old::CHANNEL_COUNT), usize::from(New::CHANNEL_COUNT));
    let mut bytes = picture.into_raw();
    let count = bytes.len() / old;
    for start in (0..count).step_by(STRIP_PIXELS) {
        let end = count.min(start + STRIP_PIXELS);
        let length = u32::try_from(end - start).expect("a strip is short");
        let strip = ImageBuffer::<Old, _>::from_raw(length, 1, bytes[start * old..end * old].to_vec());
        let strip = convert(strip.expect("a strip holds whole pixels").into());
        bytes[start * new..end * new].copy_from_slice(strip.as_raw());
    }
    bytes.truncate(count * new);
    bytes.shrink_to_fit();
    ImageBuffer::from_raw(width, height, bytes).expect("every pixel was converted")
}

fn apply_orientation(picture: DynamicImage, orientation: Orientation) -> DynamicImage {
    with_pixels!(picture, buffer => match orientation {
        Orientation::NoTransforms => buffer,
        Orientation::Rotate90 => imageops::rotate90(&buffer),
        Orientation::Rotate180 => imageops::rotate180(&buffer),
        Orientation::Rotate270 => imageops::rotate270(&buffer),
        Orientation::FlipHorizontal => imageops::flip_horizontal(&buffer),
        Orientation::FlipVertical => imageops::flip_vertical(&buffer),
        Orientation::Rotate90FlipH => imageops::flip_horizontal(&imageops::rotate90(&buffer)),
        Orientation::Rotate270FlipH => imageops::flip_horizontal(&imageops::rotate270(&buffer)),
    })
}

/// A picture's metadata, read before it is decoded.
struct Header {
    format: ImageFormat,
    /// The width before rotation.
    width: u32,
    height: u32,
    /// The Exif orientation. It must be applied to the pixels, because the output has no Exif data.
    orientation: Orientation,
}

impl Header {
    /// Returns whether the rotation swaps width and height.
    fn is_sideways(&self) -> bool {
        use Orientation::{Rotate90, Rotate90FlipH, Rotate270, Rotate270FlipH};
        matches!(
            self.orientation,
            Rotate90 | Rotate270 | Rotate90FlipH | Rotate270FlipH
        )
    }

    /// Returns the width and height after rotation.
    fn upright_size(&self) -> (u32, u32) {
        if self.is_sideways() {
            (self.height, self.width)
        } else {
            (self.width, self.height)
        }
    }
}

/// Returns the output size. A requested width or height of 0 is computed from the aspect ratio. If both are 0, the
/// width is 320.
fn output_size(old: (u32, u32), new: (u32, u32)) -> Result<(u32, u32), CallError> {
    let in_proportion = |known: u32, from: u32, to: u32| {
        let other = (u64::from(known) * u64::from(to) + u64::from(from) / 2) / u64::from(from);
        u32::try_from(other).unwrap_or(u32::MAX).max(1)
    };
    let (width, height) = match new {
        (0, 0) => (320, in_proportion(320, old.0, old.1)),
        (width, 0) => (width, in_proportion(width, old.0, old.1)),
        (0, height) => (in_proportion(height, old.1, old.0), height),
        both => both,
    };
    let pixels = u64::from(width) * u64::from(height);
    // Enlarging also needs an intermediate picture with the old width and the new height.
    if pixels.max(u64::from(old.0) * u64::from(height)) > MAX_OUTPUT_PIXELS
        && (width > old.0 || height > old.1)
        || pixels > MAX_OUTPUT_PIXELS
    {
        return Err(CallError::new(format!(
            "{width} x {height} is too large: this function creates pictures of up to 4 million pixels."
        )));
    }
    Ok((width, height))
}

fn read_header(file: &[u8]) -> Result<Header, CallError> {
    if file.is_empty() {
        return Err(CallError::new(
            "Send a PNG or JPEG picture as the body.".to_owned(),
        ));
    }
    let (mut decoder, format) = decoder(file)?;
    let (width, height) = decoder.dimensions();
    if u64::from(width) * u64::from(height) > MAX_PIXELS {
        return Err(CallError::with_status(
            413,
            format!("{width} x {height} is too large: this function accepts up to 20 million pixels."),
        ));
    }
    if decoder.total_bytes() > MAX_DECODED_BYTES {
        let mb = decoder.total_bytes() / 1_000_000;
        return Err(CallError::with_status(
            413,
            format!(
                "{width} x {height} at this colour depth needs {mb} MB of memory, but this function is \
                 limited to 60 MB."
            ),
        ));
    }
    Ok(Header {
        format,
        width,
        height,
        orientation: decoder.orientation().unwrap_or(Orientation::NoTransforms),
    })
}

fn decoder(file: &[u8]) -> Result<(impl ImageDecoder + '_, ImageFormat), CallError> {
    let mut reader = ImageReader::new(Cursor::new(file))
        .with_guessed_format()
        .map_err(|_| unsupported_format())?;
    // Disable the image library's limits, because this module applies stricter ones.
    reader.no_limits();
    let format = reader.format().ok_or_else(unsupported_format)?;
    Ok((reader.into_decoder().map_err(|_| unsupported_format())?, format))
}

/// Decodes the picture. The caller must have checked its header.
fn decode(call: &Call) -> Result<DynamicImage, CallError> {
    DynamicImage::from_decoder(decoder(&call.body)?.0)
        .map_err(|error| CallError::new(format!("The picture is damaged: {error}.")))
}

fn unsupported_format() -> CallError {
    CallError::new("This function cannot read that format: send a PNG or JPEG picture.".to_owned())
}

fn encode(picture: &DynamicImage, format: ImageFormat) -> Reply {
    let mut file = Vec::new();
    let failed = |error| CallError::with_status(500, format!("The picture cannot be encoded: {error}."));
    let (width, height, kind) = (picture.width(), picture.height(), picture.color().into());
    if format == ImageFormat::Jpeg {
        JpegEncoder::new_with_quality(&mut file, QUALITY)
            .write_image(picture.as_bytes(), width, height, kind)
            .map_err(failed)?;
        return Ok(CallResponse::new("image/jpeg", file));
    }
    PngEncoder::new(&mut file)
        .write_image(picture.as_bytes(), width, height, kind)
        .map_err(failed)?;
    Ok(CallResponse::new(PNG, file))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(width: u32, height: u32, format: ImageFormat) -> Vec<u8> {
        let mut file = Cursor::new(Vec::new());
        DynamicImage::new_rgb8(width, height)
            .write_to(&mut file, format)
            .unwrap();
        file.into_inner()
    }

    fn size_of(response: &CallResponse) -> (u32, u32) {
        let image = image::load_from_memory(&response.body).unwrap();
        (image.width(), image.height())
    }

    #[test]
    fn missing_dimension_follows_the_aspect_ratio() {
        assert_eq!(output_size((800, 400), (100, 0)).unwrap(), (100, 50));
        assert_eq!(output_size((800, 400), (0, 100)).unwrap(), (200, 100));
        assert_eq!(output_size((800, 400), (0, 0)).unwrap(), (320, 160));
        assert_eq!(output_size((4000, 1), (10, 0)).unwrap(), (10, 1));
        assert!(output_size((1, 1000), (4000, 0)).is_err());
        assert!(output_size((20_000, 1000), (100, 2000)).is_err());
    }

    #[test]
    fn output_picture_has_the_same_format_as_the_input() {
        for (format, kind) in [(ImageFormat::Png, "image/png"), (ImageFormat::Jpeg, "image/jpeg")] {
            let response = resize(&Call::post(&file(64, 32, format), "width=16")).unwrap();
            assert_eq!(
                (response.content_type.as_str(), size_of(&response)),
                (kind, (16, 8))
            );
            let response = grayscale(&Call::post(&file(64, 32, format), "")).unwrap();
            assert_eq!(
                (response.content_type.as_str(), size_of(&response)),
                (kind, (64, 32))
            );
        }
    }

    #[test]
    fn picture_is_rotated_according_to_its_exif_orientation() {
        // An Exif block that specifies a 90° clockwise rotation.
        let exif = b"\xff\xe1\x00\x22Exif\0\0II*\0\x08\0\0\0\x01\0\x12\x01\x03\0\x01\0\0\0\x06\0\0\0\0\0\0\0";
        let jpeg = file(64, 32, ImageFormat::Jpeg);
        let sideways = [&jpeg[..2], exif, &jpeg[2..]].concat();
        assert_eq!(size_of(&grayscale(&Call::post(&sideways, "")).unwrap()), (32, 64));
        assert_eq!(
            size_of(&resize(&Call::post(&sideways, "width=16")).unwrap()),
            (16, 32)
        );
    }

    #[test]
    fn oversized_picture_is_refused_before_decoding() {
        // The header claims far more pixels than the file contains.
        let mut png = file(1, 1, ImageFormat::Png);
        png[16..24].copy_from_slice(&[0, 0, 0x80, 0, 0, 0, 0x80, 0]);
        let crc = crc32(&png[12..29]);
        png[29..33].copy_from_slice(&crc.to_be_bytes());
        let error = grayscale(&Call::post(&png, "")).unwrap_err();
        assert_eq!(error.status, 413);
        assert!(error.sentence.contains("32768 x 32768"), "{error}");
        assert_eq!(resize(&Call::post(b"GIF89a", "")).unwrap_err().status, 400);
    }

    fn crc32(bytes: &[u8]) -> u32 {
        !bytes.iter().fold(!0, |crc, byte| {
            (0..8).fold(crc ^ u32::from(*byte), |crc, _| {
                (crc >> 1) ^ (0xedb8_8320 & (crc & 1).wrapping_neg())
            })
        })
    }

    #[test]
    fn conversion_in_strips_matches_that_of_the_whole_picture() {
        let bytes = (0..251).cycle().take(400 * 400 * 3).collect();
        let picture = image::RgbImage::from_raw(400, 400, bytes).unwrap();
        let expected = DynamicImage::from(picture.clone()).into_luma8();
        assert!(convert_in_place(picture, DynamicImage::into_luma8) == expected);
    }
}
