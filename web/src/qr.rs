//! Renders URLs as QR codes.

use axum::{
    extract::Query,
    response::{IntoResponse, Response},
};
use http::{StatusCode, header};
use qrcode::{Color, QrCode};
use serde::Deserialize;

/// The width of the blank margin that scanners need, in cells.
const QUIET_ZONE: usize = 4;

/// The maximum text length. A bramble's URL with a lesson code is much shorter.
const MAX_TEXT: usize = 300;

/// The query string of the request.
#[derive(Deserialize)]
pub(crate) struct QrQuery {
    text: String,
}

/// GET `/ui/qr.svg?text=…`.
pub(crate) async fn picture(Query(QrQuery { text }): Query<QrQuery>) -> Response {
    let code = (text.len() <= MAX_TEXT).then(|| QrCode::new(text));
    match code {
        Some(Ok(code)) => ([(header::CONTENT_TYPE, "image/svg+xml")], draw(&code)).into_response(),
        _ => (StatusCode::BAD_REQUEST, "the text is too long for a QR code\n").into_response(),
    }
}

fn draw(code: &QrCode) -> String {
    let width = code.width();
    let cells = code.to_colors();
    let dark = cells.iter().enumerate().filter(|(_, cell)| **cell == Color::Dark);
    let path: String = dark
        .map(|(index, _)| {
            format!(
                "M{} {}h1v1h-1z",
                index % width + QUIET_ZONE,
                index / width + QUIET_ZONE
            )
        })
        .collect();
    let side = width + 2 * QUIET_ZONE;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {side} {side}\" shape-rendering=\"crispEdges\">\
         <path fill=\"#fff\" d=\"M0 0h{side}v{side}H0z\"/><path d=\"{path}\"/></svg>"
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn qr_code_decodes_to_the_original_url() {
        let address = "http://class-4b.local:8080/join?code=silver-otter";
        let code = QrCode::new(address).unwrap();
        let picture = draw(&code);
        let side = code.width() + 2 * QUIET_ZONE;
        assert!(
            picture.contains(&format!("viewBox=\"0 0 {side} {side}\"")),
            "{picture}"
        );
        let (_, path) = picture.rsplit_once("d=\"").unwrap();
        let dark: BTreeSet<(usize, usize)> = path
            .split('M')
            .filter_map(|cell| cell.split_once("h1v1h-1z")?.0.split_once(' '))
            .map(|(x, y)| (x.parse().unwrap(), y.parse().unwrap()))
            .collect();
        let mut image = rqrr::PreparedImage::prepare_from_greyscale(side * 8, side * 8, |x, y| {
            if dark.contains(&(x / 8, y / 8)) { 0 } else { 255 }
        });
        let grids = image.detect_grids();
        assert_eq!(grids.len(), 1);
        assert_eq!(grids[0].decode().unwrap().1, address);
    }
}
