//! `make screenshot`: every page of the portal in `docs/pictures/`, of a demo with some work to do; and what each page weighs.

#![expect(clippy::print_stdout, reason = "says where the pictures are")]

use std::{
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{
    browser::{Browser, Screen},
    demo::{Demo, wait_for},
    portal::{PAGES, furnish},
    table::{PASSWORD, Table},
};

/// The functions and their replica counts.
const FUNCTIONS: [(&str, u32); 6] = [
    ("cows", 4),
    ("figlet", 3),
    ("guestbook", 1),
    ("nodeinfo", 6),
    ("primes", 5),
    ("qrcode", 2),
];

/// The functions that are called to generate activity.
const INVOKED: [&str; 3] = ["cows", "figlet", "nodeinfo"];

/// The whole stack at once.
const TALL: Screen = Screen {
    height: 900,
    ..Screen::projector(false)
};

fn main() {
    let pictures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/pictures");
    std::fs::create_dir_all(pictures.join("pages")).expect("docs/ can be written");
    first_visit(&pictures.join("pages"));
    let demo = Demo::builder().nodes(4).engine("auto").start();
    for (name, _) in FUNCTIONS {
        demo.deploy(json!({
            "service": name, "image": format!("bramble/{name}:latest"), "requests": {"memory": "48Mi"},
        }));
    }
    for (name, replicas) in FUNCTIONS {
        demo.scale(name, replicas);
    }
    for (name, replicas) in FUNCTIONS {
        demo.wait_for_ready(name, replicas as usize);
    }

    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let client = demo.client();
            while !done.load(Ordering::Relaxed) {
                for name in INVOKED {
                    client.post(&format!("/function/{name}"), "bramble");
                }
                thread::sleep(Duration::from_millis(60));
            }
        });
        draw(&demo, &pictures);
        done.store(true, Ordering::Relaxed);
    });
    println!("The pictures are in {}.", pictures.display());
}

/// The pages of a new Pi, and how far it is from there to the first answer.
fn first_visit(pictures: &Path) {
    let browser = Browser::start();
    browser.screen(Screen::LAPTOP);
    let mut table = Table::set(1, "bramble = \"class-4b\"\n");
    let pi = &mut table.pis[0];
    pi.power_on();
    wait_for("the Pi to answer", || pi.client().try_send("GET", "/healthz", ""));
    browser.open(&pi.portal());
    browser.picture(&pictures.join("first-minute.png"));
    browser.wait("the welcome form", "document.activeElement.name === 'code'");
    browser.picture(&pictures.join("welcome.png"));

    let keys = format!("{}\t{PASSWORD}\t{PASSWORD}\n", pi.code());
    let began = Instant::now();
    browser.press(&keys);
    browser.click("#newcomer a.primary");
    browser.click("[data-name=figlet] button.primary");
    browser.wait("the answer", "!!document.querySelector('#answer pre')");
    println!(
        "From the welcome form to the first answer: {} clicks, {} keys, {:.1} s",
        browser.clicks(),
        keys.len(),
        began.elapsed().as_secs_f32()
    );
}

fn draw(demo: &Demo, pictures: &Path) {
    let browser = Browser::start();
    browser.screen(TALL);
    browser.open(&format!("{}/ui/", demo.portal));
    browser.fill("input[name=password]", &demo.password);
    browser.click("form button");
    let drawn = "document.querySelectorAll('.dot.ready').length > 20";
    browser.wait("all replicas", drawn);
    // Rates are those of the last seconds.
    thread::sleep(Duration::from_secs(8));
    browser.picture(&pictures.join("portal.png"));
    browser.screen(Screen {
        height: 820,
        ..Screen::projector(true)
    });
    browser.open(&format!("{}/ui/functions/openfaas-fn/cows", demo.portal));
    browser.wait("the example", "document.querySelector('#body')?.value !== ''");
    browser.click("#send");
    browser.wait("the answer", "!!document.querySelector('#answer pre')");
    browser.run("document.activeElement.blur(); scrollTo(0, 0);", Vec::new());
    browser.picture(&pictures.join("portal-dark.png"));
    browser.screen(Screen::phone(false));
    browser.open(&format!("{}/ui/", demo.portal));
    browser.wait("all replicas", drawn);
    thread::sleep(Duration::from_secs(1));
    browser.picture(&pictures.join("portal-phone.png"));

    furnish(demo);
    browser.screen(Screen::LAPTOP);
    println!("| page | bytes of a first visit | requests |");
    for page in PAGES {
        browser.open("about:blank");
        browser.cdp("Network.clearBrowserCache", json!({}));
        browser.requests();
        browser.open(&format!("{}{}", demo.portal, page.path));
        browser.wait(page.path, page.whole);
        // Pictures and details come a moment later.
        thread::sleep(Duration::from_secs(1));
        browser.picture(&pictures.join(format!("pages/{}.png", page.name)));
        let sent = browser.requests();
        let bytes: u64 = sent.iter().map(|request| request.bytes).sum();
        println!("| {} | {bytes} | {} |", page.name, sent.len());
    }

    browser.open(&format!("{}/ui/race", demo.portal));
    browser.click("#race:enabled");
    for round in 0..3 {
        let has_result = format!("!!document.querySelectorAll('.factor')[{round}].textContent");
        browser.wait("a round of the race", &has_result);
    }
    browser.picture(&pictures.join("pages/race.png"));

    browser.open(&format!("{}/ui/show", demo.portal));
    browser.click("#make-load");
    // The graphs get a sample every ten seconds.
    thread::sleep(Duration::from_secs(40));
    browser.click(".pi:has(.leader[hidden]) .plug");
    browser.wait("the recovery", "!!document.querySelector('#captions .good')");
    browser.picture(&pictures.join("projector.png"));
}
