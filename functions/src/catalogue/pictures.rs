//! Functions that draw pictures, or change them.

use super::entry::{Function, icon};
use super::example::{Expected, post};
use super::options::{integer, select};

/// An 8 × 8 pixel PNG with a colour gradient, in base64.
const COLOURS: &str = "iVBORw0KGgoAAAANSUhEUgAAAAgAAAAICAIAAABLbSncAAAAbElEQVR42g3JQQEAMAgDMcQgBjEVcRIQUzEVw2PLN1VFF1Oo2MJFiiuqmm6mUbONmzTXP4YeZtCwg4cMNz9EixESKywiTj+WXmbRsouXLLc/TJsxMmtsYs4/QocJChscEi4/jj7m0LGHjxx3PPMZXwHXVs66AAAAAElFTkSuQmCC";

pub(super) fn functions() -> Vec<Function> {
    vec![
        Function::server(
            "qrcode",
            ["QR code", "Creates a QR code from text or a URL."],
            icon!("qrcode"),
            post("http://bramble.local").expect_response(
                "image/png",
                Expected::Sha256("40abde9a6e9a4235aec28e2ff6db8ea508aa894fbd0072b69bf14468387179cd"),
            ),
        )
        .option(select("format", "Format", &["png", "svg"]).or("png"))
        .option(integer("scale", "Scale", 1, 32).or("8"))
        .option(
            select(
                "level",
                "Error correction",
                &["low", "medium", "quartile", "high"],
            )
            .or("medium"),
        ),
        Function::server(
            "identicon",
            [
                "Identicon",
                "Creates an avatar that is always the same for a given name.",
            ],
            icon!("identicon"),
            post("Bramble").expect_response(
                "image/svg+xml",
                Expected::Sha256("ffee340340ae56d952c0db6c9b37524bbc92352d24b52032f5703dc860698c8c"),
            ),
        )
        .option(select("format", "Format", &["png", "svg"]).or("svg"))
        .option(integer("scale", "Scale", 1, 64).or("32")),
        Function::server(
            "palette",
            [
                "Colour palette",
                "Suggests colours that go well with a given colour.",
            ],
            icon!("palette"),
            post("#e0426f").query("kind=triad").expect_response(
                "image/svg+xml",
                Expected::Sha256("2b34aa9c4497654fd92cda343d77e57b38c7b013bf7262f48fb22a294f4cd5d2"),
            ),
        )
        .option(
            select(
                "kind",
                "Colour scheme",
                &["analogous", "complementary", "triad", "tetrad"],
            )
            .or("analogous"),
        ),
        Function::server(
            "resize",
            [
                "Resize a picture",
                "Resizes a PNG or JPEG. Set only the width or the height to keep the aspect ratio.",
            ],
            icon!("resize"),
            post("")
                .content_type("image/png")
                .bytes(COLOURS)
                .query("width=4")
                .expect_response(
                    "image/png",
                    Expected::Sha256("52878e1dd817e6a38672573f1cfe58ad863795e20c874729c7c6013c82afa3d1"),
                ),
        )
        .option(integer("width", "Width in pixels", 0, 4000))
        .option(integer("height", "Height in pixels", 0, 4000))
        .memory("128Mi"),
        Function::server(
            "grayscale",
            ["Greyscale", "Converts a PNG or JPEG to greyscale."],
            icon!("grayscale"),
            post("").content_type("image/png").bytes(COLOURS).expect_response(
                "image/png",
                Expected::Sha256("8d58654ec2bbb44b041a721ca2561344877ebe2628ef7f4b1dc44d7a3cd98d91"),
            ),
        )
        .memory("128Mi"),
    ]
}
