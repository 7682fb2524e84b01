//! Tests of the offline setup page and "Add a Pi". Downloaded files are checked with the real `bramble.toml` parser.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use appliance::{
    apply::{self, CardInput, ParsedCard},
    card::Certificate,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::{
    browser::{Browser, Screen},
    demo::wait_for,
    table::{KEY, Table},
};

use super::membership::sign_in;

/// A browser with an empty download folder.
struct Laptop {
    browser: Browser,
    folder: TempDir,
}

impl Laptop {
    fn start() -> Self {
        let (browser, folder) = (Browser::start(), tempfile::tempdir().unwrap());
        let behaviour = json!({"behavior": "allow", "downloadPath": folder.path()});
        browser.cdp("Browser.setDownloadBehavior", behaviour);
        browser.watch_network();
        Self { browser, folder }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn open_setup_page(&self) {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/setup-page");
        let page = self.path("setup.html");
        assert!(Command::new(script).arg(&page).status().unwrap().success());
        self.browser.open(&format!("file://{}", page.display()));
    }

    /// Clicks a download button, and returns the file.
    fn download(&self, button: &str) -> String {
        let path = self.path("bramble.toml");
        self.browser.click(button);
        let text = wait_for("the download", || {
            fs::read_to_string(&path).ok().filter(|text| !text.is_empty())
        });
        fs::remove_file(path).unwrap();
        text
    }

    /// Opens a file on the setup page, and waits until `element` shows `expected`.
    fn load(&self, bytes: &[u8], element: &str, expected: &str) {
        let path = self.path("bramble (1).toml");
        fs::write(&path, bytes).unwrap();
        self.browser.type_into("#file", path.to_str().unwrap());
        self.wait_for_text(element, expected);
    }

    fn wait_for_text(&self, element: &str, expected: &str) {
        let shown = format!("document.querySelector('{element}').textContent");
        self.browser
            .wait(expected, &format!("{shown}.includes({})", json!(expected)));
    }

    /// Sets a field's value with a script, because WebDriver cannot type every character.
    fn paste(&self, field: &str, text: &str) {
        let script = "const field = document.getElementsByName(arguments[0])[0];
            field.value = arguments[1];
            field.dispatchEvent(new Event('input', { bubbles: true }));";
        self.browser.run(script, vec![json!(field), json!(text)]);
    }

    fn options(&self, field: &str) -> BTreeSet<String> {
        let values =
            format!("[...document.querySelector('[name={field}]')].map((it) => it.value).filter(Boolean)");
        serde_json::from_value(self.browser.value(&values)).unwrap()
    }
}

fn parse(text: &str) -> ParsedCard {
    apply::read(&CardInput {
        files: [("bramble.toml".to_owned(), text.into())].into(),
        ..CardInput::default()
    })
}

/// Parses `bramble.toml` as a Pi does, and asserts that the parser reports no problems.
fn parse_valid(text: &str) -> ParsedCard {
    let parsed = parse(text);
    assert_eq!(parsed.complaints, [""; 0], "{text}");
    parsed
}

fn assert_is_secret(secret: &str, groups: usize) {
    let lengths: Vec<_> = secret.split('-').map(str::len).collect();
    assert_eq!(lengths, vec![5; groups], "{secret}");
    let alphabet = "abcdefghjkmnpqrstuvwxyz23456789-";
    assert!(secret.chars().all(|letter| alphabet.contains(letter)), "{secret}");
}

#[test]
fn setup_page_creates_a_valid_settings_file() {
    let laptop = Laptop::start();
    let browser = &laptop.browser;
    browser.cdp(
        "Emulation.setTimezoneOverride",
        json!({"timezoneId": "Asia/Calcutta"}),
    );
    laptop.open_setup_page();
    let (ssid, password) = ("Anna’s \"<b>\" \\ #1 🍓 ", " it's \"a\\b\" # [card] ");
    for (field, invalid, problem, valid) in [
        ("bramble", "Class 4b", "Enter a name", " Class-4B "),
        ("bramble", "localhost", "Enter a name", " Class-4B "),
        ("ssid", &"ä".repeat(17), "up to 32 characters", ssid),
        ("password", "short", "8 to 63 characters", password),
        ("country", "", "Choose your country", "IN"),
    ] {
        laptop.paste(field, invalid);
        browser.click("#download");
        laptop.wait_for_text("#problem", problem);
        assert_eq!(browser.value("document.activeElement.name"), field);
        laptop.paste(field, valid);
    }
    let file = laptop.download("#download");
    let ParsedCard { node, card, .. } = parse_valid(&file);
    assert_eq!(node.bramble.as_deref(), Some("class-4b"));
    assert_eq!(card.wifi[0].ssid, ssid.as_bytes());
    assert_eq!(card.wifi[0].password.as_deref(), Some(password));
    assert_eq!(card.country.as_deref(), Some("IN"));
    assert_eq!(card.time_zone.as_deref(), Some("Asia/Kolkata"));
    let (key, code) = (node.join_key.unwrap(), node.first_visit_code.unwrap());
    assert_is_secret(&key, 5);
    assert_is_secret(&code, 2);
    assert_eq!(laptop.download("#download"), file, "every card gets the same key");

    // A different name gets a different join key, so that another class's Pis do not join the same bramble.
    laptop.paste("bramble", "class-4c");
    let other = parse_valid(&laptop.download("#download")).node;
    assert_ne!(other.join_key.unwrap(), key);
    assert_ne!(other.first_visit_code.unwrap(), code);
    laptop.paste("bramble", "class-4b");

    let letters = || 'A'..='Z';
    let codes = letters().flat_map(|first| letters().map(move |second| format!("{first}{second}")));
    let is_accepted = |code: &String| {
        parse(&format!("[card]\ncountry = \"{code}\""))
            .complaints
            .is_empty()
    };
    assert_eq!(laptop.options("country"), codes.filter(is_accepted).collect());

    for (language, title, screen) in [
        ("Deutsch", "Bramble einrichten", Screen::phone(true)),
        ("English", "Set up a bramble", Screen::LAPTOP),
    ] {
        browser.screen(screen);
        browser.choose("#language", language);
        assert_eq!(browser.text("h1"), title);
        assert_eq!(browser.accessibility_violations(), [""; 0]);
        let fits = "document.documentElement.scrollWidth <= document.documentElement.clientWidth";
        assert_eq!(browser.value(fits), true);
    }

    browser.cdp("Emulation.setEmulatedMedia", json!({"media": "print"}));
    let (sheet, class_card) = (browser.text("body"), browser.text("#class-card"));
    assert!(sheet.contains(&code), "{sheet}");
    assert!(
        !sheet.contains(&key) && !sheet.contains(password.trim()),
        "{sheet}"
    );
    assert!(class_card.contains("http://class-4b.local/join"), "{class_card}");
    assert!(
        class_card.contains(ssid.trim()) && !class_card.contains(&code),
        "{class_card}"
    );

    assert_eq!(browser.console(), [""; 0]);
    let mut requests = browser.requests();
    requests.retain(|request| {
        !["file:", "blob:", "data:"]
            .iter()
            .any(|local| request.url.starts_with(local))
    });
    assert!(requests.is_empty(), "{requests:?}");
}

fn the_setup_page_opens_an_existing_file_without_losing_settings(laptop: &Laptop) {
    const FILE: &str = "bramble = “garden”\r\nportal = 'shed'\r\njoin_key = \"Müller Straße fünf rote Äpfel\"\r\n\
        first_visit_code = \"tall-lamp-42\"\r\nhttps_port = 8443\r\n\r\n[card]\r\ncountry = \"de\"\r\n\
        time_zone = \"Europe/Berlin\"\r\ncontainer_addresses = \"10.77.0.0/16\"\r\n\
        [[card.wifi]]\r\nssid = \"Anna’s\"\r\npassword = \"correct horse\"\r\nhidden = true\r\n\
        [[card.wifi]]\r\nssid = \"Guests\"\r\n";
    laptop.open_setup_page();
    laptop.browser.click("#existing summary");
    let utf16: Vec<u8> = format!("\u{feff}{FILE}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let expected = parse(FILE);
    for bytes in [format!("\u{feff}{FILE}").into_bytes(), utf16] {
        laptop.load(b"bramble = \"a\"\njoin_key = oops", "#load-problem", "Line 2");
        laptop.load(&bytes, "#loaded", "Opened bramble (1).toml");
        assert!(laptop.browser.text("#class-card").contains("http://shed.local/"));
        assert!(laptop.browser.text("#admin-slip").contains("tall-lamp-42"));
        let saved = parse_valid(&laptop.download("#download"));
        assert_eq!((&saved.node, &saved.card), (&expected.node, &expected.card));
    }
    for (bytes, problem) in [
        (
            &include_bytes!("../../../../docs/reference/card.toml")[..],
            "no settings",
        ),
        (b"join_key = \"short\"", "join_key in the file is invalid"),
        (b"joinkey = \"otter paper violet engine\"", "joinkey is unknown"),
        (b"[card]\nbramble = \"garden\"", "belongs above"),
        (b"\0\x05\x16\x07\0\x02\0\0Mac OS X", "created by macOS"),
        (&vec![b'#'; apply::MAX_FILE_BYTES + 1], "larger than 64 KiB"),
    ] {
        laptop.load(bytes, "#load-problem", problem);
    }
    assert_eq!(laptop.browser.console(), [""; 0]);
}

/// Values for the school network fields, both valid and invalid.
#[rustfmt::skip] // One line for each setting.
const NETWORK_VALUES: [(&str, &[&str]); 7] = [
    ("time_servers", &["ntp.example.org", "10.0.0.1", "fd00::1", "10.0.0", "ntp..example.org", "ntp://example.org"]),
    ("address", &["10.1.0.9/16", "10.1.0.9", "10.1.0.0/16", "10.1.255.255/16", "10.1.0.9/31", "10.1.0.09/16", "127.0.0.9/8", "224.0.0.9/24"]),
    ("gateway", &["10.1.0.1", "router"]),
    ("dns_servers", &["10.1.0.1", "fd00::1", "10.1.0.256", "dns.example.org"]),
    ("proxy", &["proxy:3128", "http://a:p@ss/@proxy:80/", "http://[fd00::1]:8080", "proxy", "https://proxy:443", "http://proxy:0", "http://proxy:80/proxy.pac"]),
    ("proxy_exceptions", &["example.org"]),
    ("proxy_ca", &["school.crt", "system", "../school.crt", "-----BEGIN CERTIFICATE-----AAAA-----END CERTIFICATE-----"]),
];

fn setup_page_and_pi_accept_the_same_network_settings(laptop: &Laptop) {
    let browser = &laptop.browser;
    laptop.open_setup_page();
    laptop.paste("bramble", "class-4b");
    browser.click("#school summary");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    for (field, values) in NETWORK_VALUES {
        for value in values {
            let expected = parse(&format!("[card]\n{field} = {}", json!(value)));
            laptop.paste(field, value);
            if expected
                .complaints
                .iter()
                .all(|problem| problem.contains("copy it to the card"))
            {
                assert_eq!(
                    parse(&laptop.download("#download")).card.network,
                    expected.card.network
                );
            } else {
                browser.click("#download");
                assert_eq!(browser.value("document.activeElement.name"), field, "{value}");
            }
        }
        laptop.paste(field, "");
    }

    let certificate = rcgen::generate_simple_self_signed(["radius.example.org".to_owned()])
        .unwrap()
        .cert;
    let path = laptop.path("school.cer");
    fs::write(&path, certificate.der()).unwrap();
    for field in ["ca", "proxy_ca"] {
        browser.type_into(&format!("#{field}-file"), path.to_str().unwrap());
        browser.wait(field, &format!("document.querySelector('[name={field}]').value"));
    }
    for (field, text) in [
        ("ssid", "School"),
        ("password", "kurz ä"),
        ("country", "DE"),
        ("identity", "SCHOOL\\pi"),
        ("server_name", "radius.example.org"),
        ("method", "ttls-pap"),
        (
            "addresses",
            "pi-7f2a 10.1.0.8/16\nDC-A6-32-01-02-03 = 10.1.0.9/16\n",
        ),
        ("gateway", "10.1.0.1"),
        ("proxy", "proxy:3128"),
        ("proxy_exceptions", "*.example.org, 203.0.113.0/24"),
    ] {
        laptop.paste(field, text);
    }
    let file = laptop.download("#download");
    let card = parse_valid(&file).card;
    let enterprise = card.wifi[0].enterprise.as_ref().unwrap();
    assert_eq!(enterprise.identity, "SCHOOL\\pi");
    assert_eq!(
        Certificate::from_bytes(certificate.der()).as_ref(),
        Ok(&enterprise.ca)
    );
    assert_eq!(card.network.proxy_ca.as_ref(), Some(&enterprise.ca));
    assert_eq!(
        (card.network.addresses.len(), card.network.proxy_exceptions.len()),
        (2, 2)
    );

    browser.reload();
    browser.click("#existing summary");
    laptop.load(file.as_bytes(), "#loaded", "Opened");
    assert_eq!(parse_valid(&laptop.download("#download")).card, card);
}

#[test]
fn setup_page_reads_settings_as_a_pi_does() {
    let laptop = Laptop::start();
    the_setup_page_opens_an_existing_file_without_losing_settings(&laptop);
    laptop.browser.open("about:blank");
    setup_page_and_pi_accept_the_same_network_settings(&laptop);
}

#[test]
fn pis_can_be_added_in_bulk_without_sharing_the_join_key() {
    let mut table = Table::new(4, KEY);
    for pi in &table.pis[1..] {
        pi.edit_settings(|card| card.replace(KEY, ""));
    }
    table.pis[0].power_on();
    table.pis[0].first_visit();
    let laptop = Laptop::start();
    let browser = &laptop.browser;
    sign_in(browser, &table.pis[0]);
    browser.click("#add-pi");
    laptop.wait_for_text("#members", "This bramble has 1 Pi");
    browser.click("#wifi button");
    laptop.wait_for_text("#wifi .problem", "Enter a network name");
    for (field, text) in [
        ("ssid", "School \"A\""),
        ("password", "correct horse"),
        ("country", "GB"),
    ] {
        laptop.paste(field, text);
    }
    let ParsedCard { node, card, .. } = parse_valid(&laptop.download("#wifi button"));
    assert_eq!((node.join_key, node.first_visit_code), (None, None));
    assert_eq!(card.wifi[0].ssid, b"School \"A\"");
    assert_eq!(card.wifi[0].password.as_deref(), Some("correct horse"));

    let rows =
        |list: &str, count: usize| format!("document.querySelectorAll('{list} li').length === {count}");
    let blinking = |table: &Table, count: usize| {
        wait_for("the lights", || {
            let mut waiting = table.pis[0].waiting();
            waiting.retain(|node| node["identifies"] == true);
            (waiting.len() == count).then_some(waiting)
        })
    };
    table.pis[1].power_on();
    table.pis[2].power_on();
    browser.wait("two waiting Pis", &rows("#waiting-list", 2));
    browser.click("#admit-all");
    blinking(&table, 2);
    browser.click("#admit-cancel");
    blinking(&table, 0);
    assert_eq!(table.pis[0].nodes().len(), 1);

    browser.click("#admit-all");
    let listed = blinking(&table, 2);
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    table.pis[3].power_on();
    browser.wait("a latecomer", &rows("#waiting-list", 3));
    assert_eq!(browser.value(&rows("#admit-dialog", 2)), true);
    browser.click("#admit-listed");
    laptop.wait_for_text("#members", "This bramble has 3 Pis");
    browser.wait("only the latecomer to wait", &rows("#waiting-list", 1));
    let members: Vec<Value> = table.pis[0]
        .nodes()
        .iter()
        .map(|node| node["id"].clone())
        .collect();
    assert!(
        listed.iter().all(|node| members.contains(&node["id"])),
        "{members:?}"
    );
}
