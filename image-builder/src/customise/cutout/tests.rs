//! Tests that people and cameras can read the printable card, whatever it contains.

use appliance::card::Wifi;

use super::*;

fn settings(name: &str, wifi: &str) -> Settings {
    let mut settings = Settings::default();
    settings.node.bramble = Some(name.to_owned());
    settings.node.first_visit_code = Some("tall-lamp-42".to_owned());
    settings.node.join_key = Some("otter paper violet engine".to_owned());
    settings.card.wifi = Wifi::new(wifi.as_bytes().to_vec(), None, false)
        .into_iter()
        .collect();
    settings
}

/// Returns the value of an element's attribute.
fn attribute(element: &str, name: &str) -> String {
    let (_, rest) = element.split_once(&format!(" {name}=\"")).unwrap();
    rest.split_once('"').unwrap().0.to_owned()
}

fn number(element: &str, name: &str) -> f64 {
    attribute(element, name).parse().unwrap()
}

/// Returns the QR code's side length and which of its modules are dark.
fn qr_modules(card: &str) -> (usize, Vec<bool>) {
    let (_, code) = card.split_once("<svg x=").unwrap();
    let view = attribute(code, "viewBox");
    let side: usize = view.rsplit_once(' ').unwrap().1.parse().unwrap();
    assert_eq!(view, format!("0 0 {side} {side}"));
    let mut dark = vec![false; side * side];
    for run in attribute(code, "d").split('M').skip(1) {
        let numbers: Vec<usize> = run
            .split([' ', 'h', 'v', '-', 'z'])
            .filter_map(|field| field.parse().ok())
            .collect();
        let [x, y, length, 1, back] = numbers[..] else {
            panic!("{run}");
        };
        assert_eq!(length, back);
        for x in x..x + length {
            assert!(x < side && y < side, "outside the QR code: {run}");
            dark[y * side + x] = true;
        }
    }
    (side, dark)
}

#[test]
fn qr_code_decodes_for_any_address_length() {
    for length in [1, 8, 17, 33, 50, 63] {
        let settings = settings(&"m".repeat(length), "School");
        let (side, dark) = qr_modules(&draw(&settings).unwrap());
        let mut picture = rqrr::PreparedImage::prepare_from_greyscale(side * 8, side * 8, |x, y| {
            if dark[y / 8 * side + x / 8] { 0 } else { 255 }
        });
        let grids = picture.detect_grids();
        assert_eq!(grids.len(), 1, "{length}");
        assert_eq!(grids[0].decode().unwrap().1, settings.address());
    }
}

#[test]
fn text_and_qr_code_fit_on_the_card() {
    let long = "a-very-long-code-that-somebody-chose-".repeat(8);
    for (name, wifi, code) in [
        ("class-4b", "School", "tall-lamp-42"),
        (&"w".repeat(63), &"W".repeat(32), "tall-lamp-42"),
        (&"class-4b".repeat(7), "日本語の学校のWi-Fi", &long),
    ] {
        let mut settings = settings(name, wifi);
        settings.node.first_visit_code = Some(code.to_owned());
        let card = draw(&settings).unwrap();
        let view = attribute(&card, "viewBox");
        let height: f64 = view.rsplit_once(' ').unwrap().1.parse().unwrap();
        let square = card
            .split_once("<svg x=")
            .map(|(_, rest)| format!("<svg x={rest}"))
            .unwrap();
        assert!(number(&square, "y") + number(&square, "height") <= HEIGHT - MARGIN);
        let mut above = 0.0;
        for line in card.lines().filter(|line| line.starts_with("<text")) {
            let text = line.split_once('>').unwrap().1.strip_suffix("</text>").unwrap();
            let (x, y, size) = (number(line, "x"), number(line, "y"), number(line, "font-size"));
            assert!(
                x >= number(&square, "x") + number(&square, "width"),
                "the text overlaps the QR code"
            );
            assert!(x + ems(text) * size <= WIDTH - MARGIN, "{line}");
            assert!(y - size >= above && y + size / 2.0 <= height - 1.0, "{line}");
            assert!(size >= 11.0, "{line}");
            above = y;
        }
    }
}

#[test]
fn typical_card_measures_130_by_54_mm() {
    let card = draw(&settings("class-4b", "School")).unwrap();
    assert!(
        card.contains("width=\"130mm\" height=\"54mm\" viewBox=\"0 0 520 216\""),
        "{card}"
    );
}

#[test]
fn printable_card_omits_the_join_key_and_password_hash() {
    let mut settings = settings("class-4b", "Tom & \"Jerry\"");
    let card = draw(&settings).unwrap();
    assert!(card.contains(">http://class-4b.local/<") && card.contains("tall-lamp-42"));
    assert!(card.contains("Tom &amp; \"Jerry\""));
    settings.node.admin_password_hash = Some("$argon2id$".to_owned());
    let with_password = draw(&settings).unwrap();
    assert!(with_password.contains("sign in as admin") && !with_password.contains("tall-lamp-42"));
    for card in [card, with_password] {
        assert!(!card.contains("otter paper") && !card.contains("argon2"));
    }
}

#[test]
fn special_characters_in_wifi_name_are_escaped() {
    let card = draw(&settings("class-4b", "a\u{7}\u{1b}[2J<b>\u{ffff}")).unwrap();
    assert!(card.chars().all(|letter| letter == '\n' || !letter.is_control()));
    assert!(card.contains("a\u{fffd}\u{fffd}[2J&lt;b&gt;\u{fffd}"), "{card}");
}
