//! The homelab owner imports a web shop's database from another server, and recovers it in the portal after two
//! updates that destroy the data.

use serde_json::json;

use super::target::Target;
use crate::commands::operator::Operator;

/// A web app that reports the number of products in its database. It uses the Mosquitto image only because that image
/// contains Python.
const COMPOSE: &str = r#"services:
  web:
    image: bramble/mosquitto:latest
    ports: ['80:80']
    volumes: [data:/data]
    stop_signal: SIGKILL
    command:
      - /usr/bin/python3
      - -c
      - |
        import http.server, socketserver, sqlite3
        database = sqlite3.connect("/data/shop.db")
        database.executescript("-- migration")
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                count, = database.execute("SELECT count(*) FROM products").fetchone()
                self.send_response(200)
                self.end_headers()
                self.wfile.write(b"%d products" % count)
        socketserver.TCPServer(("", 80), Handler).serve_forever()
  worker:
    image: bramble/echo:latest
    stop_signal: SIGKILL
volumes:
  data:
"#;

const IMPORT: &str = "import sqlite3, sys; sqlite3.connect('/data/shop.db').executescript(sys.stdin.read())";
const PRODUCTS: u32 = 5001;
const EXTRA_NAME: &str = "shop.home.arpa";

pub(super) fn journey(target: &Target) {
    let owner = Operator::new();
    owner.log_in_at(&target.url(), &target.password);
    owner.write_file("compose.yaml", COMPOSE);
    owner.succeeds("app up --name shop --no-wait");
    target.wait_for_app("shop", "running");
    owner.succeeds(&format!("app names shop --port web:80 --add {EXTRA_NAME} --yes"));

    let rows = (0..PRODUCTS).map(|id| format!("INSERT INTO products VALUES ({id});\n"));
    let dump = format!(
        "BEGIN; CREATE TABLE products (id);\n{}COMMIT;",
        String::from_iter(rows)
    );
    let command = [
        "app",
        "exec",
        "-s",
        "web",
        "shop",
        "/usr/bin/python3",
        "-c",
        IMPORT,
    ];
    let imported = owner.run_with_input(&command, dump);
    assert_eq!(imported.code, 0, "{imported:?}");
    assert_stock(target);

    recover_in_the_portal(target);

    // Earlier copies are on the same card, so they do not count as a backup.
    let is_backup_advised = || owner.run("problems").out.contains("shop has not been backed up");
    target.wait("the advice to make a backup", is_backup_advised);
    target.send(
        "POST",
        "/api/v1/backup",
        &json!({"passphrase": "green-otter-paper-violet"}),
    );
    target.wait("the advice to end", || !is_backup_advised());

    // The updates copied the volumes with an internal image, which users must not be offered.
    let images = target.get("/api/v1/images").to_string();
    assert!(!images.contains("bramble-internal"), "{images}");
}

fn recover_in_the_portal(target: &Target) {
    let browser = target.browser();
    target.sign_in(&browser, "admin", &target.password);
    let deploy = |compose: &str| {
        target.open(&browser, "/ui/apps/shop/edit");
        browser.wait(
            "the editor",
            "document.querySelector('#compose')?.checkVisibility()",
        );
        browser.run(
            "document.querySelector('#compose').value = arguments[0]",
            vec![json!(compose)],
        );
        browser.click("#deploy");
    };
    let expect = |image: &str, products: u32| {
        browser.wait_for_text("#services", image);
        browser.wait_for_text("#status", "Running");
        browser.wait_for_text("#actions .primary[href]:not([hidden])", "Open");
        expect_products(target, products);
    };
    for (image, left) in [("bramble/env", 10), ("bramble/figlet", 3)] {
        let migration = format!("DELETE FROM products WHERE id >= {left}");
        deploy(
            &COMPOSE
                .replace("bramble/echo", image)
                .replace("-- migration", &migration),
        );
        expect(image, left);
        // Wait for the trial to pass. The shop looks healthy, so Bramble cannot tell that the update was bad.
        browser.wait_for_text("#update-state", "so that you can undo it");
    }

    // The owner puts the old image back, and declines the matching copy, which is still in the list afterwards.
    deploy(COMPOSE);
    browser.wait_for_text("dialog", "worker: bramble/echo");
    browser.click("dialog .risky");
    expect("bramble/echo", 3);
    browser.click("#kept .use.primary");
    browser.click("dialog .primary");
    assert_stock(target);

    // The first copy in the list undoes the last switch.
    for products in [3, PRODUCTS] {
        browser.reload();
        browser.click("#kept li:first-child .use");
        browser.click("dialog .primary");
        expect_products(target, products);
    }
    browser.assert_no_errors("recovering the shop's data", &[]);
}

/// Checks that the shop has all its products, at both of its names.
pub(super) fn assert_stock(target: &Target) {
    expect_products(target, PRODUCTS);
    target.wait("the shop at its extra name", || {
        let response = target.visitor().with("host", EXTRA_NAME).try_send("GET", "/", "");
        response.is_some_and(|response| response.text() == format!("{PRODUCTS} products"))
    });
}

fn expect_products(target: &Target, count: u32) {
    target.wait(&format!("{count} products at the shop's name"), || {
        let app = target.get("/api/v1/apps/shop");
        match app["web"]["url"]
            .as_str()
            .and_then(|url| target.open_by_name(url))
        {
            Some(page) if page == format!("{count} products") => Ok(()),
            other => Err((other, app)),
        }
    });
}
