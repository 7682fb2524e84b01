//! The homelab owner imports a web shop's database from another server, and rolls back an update that destroys the
//! data.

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

pub(super) fn journey(target: &Target) {
    let owner = Operator::new();
    owner.log_in_at(&target.url(), &target.password);
    let deploy = |compose: &str| {
        owner.write_file("compose.yaml", compose);
        owner.succeeds("app up --name shop --no-wait");
    };
    deploy(COMPOSE);
    target.wait_for_app("shop", "running");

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

    let bad_release = COMPOSE
        .replace("bramble/echo", "bramble/env")
        .replace("-- migration", "DELETE FROM products");
    deploy(&bad_release);
    expect_products(target, 0);
    owner.succeeds("app rollback shop --yes");
    assert_stock(target);

    // The rollback copied the volumes with an internal image, which users must not be offered.
    let images = target.get("/api/v1/images").to_string();
    assert!(!images.contains("bramble-internal"), "{images}");
}

/// Checks that the shop has all its products.
pub(super) fn assert_stock(target: &Target) {
    expect_products(target, PRODUCTS);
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
