//! Tests how functions handle oversized and invalid requests.

#![allow(clippy::unwrap_used, reason = "tests")]

#[path = "support/programs.rs"]
#[allow(dead_code, unreachable_pub, reason = "each test uses its own part of this")]
mod programs;

use std::io::Cursor;

use image::{DynamicImage, ImageFormat, Rgb, RgbImage};
use programs::Programs;

#[test]
fn oversized_body_is_rejected_with_a_message() {
    let programs = Programs::find();
    let response = programs.start_named("figlet").post("", &[b'x'; 2000]);
    assert_eq!(response.status, 413);
    assert_eq!(
        response.text(),
        "The request is too large: this function accepts up to 1 KiB.\n"
    );
}

#[test]
fn invalid_input_is_a_client_error_with_a_message() {
    let programs = Programs::find();
    let resize = programs.start_named("resize");
    let response = resize.post("", b"GIF89a");
    assert_eq!(
        (response.status, response.headers["content-type"].as_str()),
        (400, "text/plain; charset=utf-8")
    );
    assert_eq!(
        response.text(),
        "This function cannot read that format: send a PNG or JPEG picture.\n"
    );
    assert_eq!(resize.get("").status, 400);
}

#[test]
fn jq_stops_a_runaway_filter_and_keeps_serving() {
    let programs = Programs::find();
    let jq = programs.start_named("jq");
    let response = jq.post("?filter=%5Brange(1e15)%5D%7Clength", b"1");
    assert!([422, 504].contains(&response.status), "{}", response.text());
    assert_eq!(jq.post("?filter=.", b"[1]").status, 200);
}

#[test]
fn memory_is_released_after_processing_a_20_megapixel_image() {
    let programs = Programs::find();
    // Use noise, because it is the worst case for compression.
    let mut seed = 1_u32;
    let picture = RgbImage::from_fn(5000, 4000, |_, _| {
        seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let [_, red, green, blue] = (seed & 0x3f3f_3f3f).to_be_bytes();
        Rgb([red, green, blue])
    });
    let mut file = Cursor::new(Vec::new());
    DynamicImage::ImageRgb8(picture)
        .write_to(&mut file, ImageFormat::Jpeg)
        .unwrap();
    let file = file.into_inner();
    assert!((4_000_000..16_000_000).contains(&file.len()), "{}", file.len());

    for (function, query, size) in [
        ("resize", "?width=500", (500, 400)),
        ("grayscale", "", (5000, 4000)),
    ] {
        let running = programs.start_named(function);
        let response = running.post(query, &file);
        assert_eq!(
            response.status,
            200,
            "{function}: {}",
            String::from_utf8_lossy(&response.body)
        );
        let output = image::load_from_memory(&response.body).unwrap();
        assert_eq!((output.width(), output.height()), size);
        // The worker process has exited and released its memory.
        assert!(running.memory_kib() < 32 * 1024, "{} KiB", running.memory_kib());
    }
}

#[test]
fn guestbook_stores_and_escapes_entries() {
    let programs = Programs::find();
    let book = programs.start_named("guestbook");
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    let response = book.request("POST", "", &form, b"name=Ada&message=%3Ci%3EHello%3C/i%3E");
    assert_eq!(
        (response.status, response.headers["location"].as_str()),
        (303, "?")
    );

    let page = book.get("").text();
    assert!(
        page.contains("&lt;i&gt;Hello&lt;/i&gt;") && page.contains("Ada, "),
        "{page}"
    );
    assert_eq!(book.request("DELETE", "", &[], b"").status, 405);
}

#[test]
fn load_test_page_allows_cross_origin_work_requests() {
    let programs = Programs::find();
    let response = programs.start_named("load-page").get("/?work=100");
    assert_eq!(response.headers["access-control-allow-origin"], "*");
    assert!(response.text().contains("\"primes\":25"), "{}", response.text());
}

#[test]
fn client_still_receives_413_for_a_very_large_body() {
    let programs = Programs::find();
    for function in ["figlet", "resize"] {
        let response = programs.start_named(function).post("", &vec![b'x'; 40 << 20]);
        assert_eq!(response.status, 413, "{function}: {}", response.text());
    }
}
