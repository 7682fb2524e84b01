//! Checks the browser that the other tests use.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    thread,
};

use tests::{browser::Browser, hosts::Lan};

#[test]
fn test_browser_drops_no_requests_when_the_network_changes() {
    let Some(mut lan) = Lan::create() else { return };
    lan.add(1, "");
    let computer = &lan.hosts[0];
    computer.inside(|| {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        thread::spawn(move || {
            for mut connection in server.incoming().flatten() {
                thread::spawn(move || {
                    let mut lines = BufReader::new(&connection).lines().map_while(Result::ok);
                    lines.find(String::is_empty);
                    connection.write_all(b"HTTP/1.0 200 OK\r\n\r\nhello")
                });
            }
        });
        let browser = Browser::start();
        browser.open(&format!("http://{address}/"));
        // Send more requests than the browser has connections, so that some are always queued.
        let script = "window.answered = window.dropped = 0;
            const ask = () => fetch('/', { method: 'POST' }).then(() => answered++, () => dropped++).then(ask);
            for (let count = 0; count < 20; count++) ask();";
        browser.run(script, Vec::new());

        computer.run("ip addr add 10.77.1.1/24 dev eth0");
        browser.run("answered = 0;", Vec::new());
        browser.wait("more responses", "answered > 200");
        assert_eq!(browser.value("dropped"), 0);

        // Other tests rely on the console to report failed requests.
        browser.value("fetch('http://127.0.0.1:2/').catch(() => null)");
        wait::until("the console's error", || browser.console().concat().contains("Failed to load resource"));
    });
}

#[test]
fn test_browser_clicks_a_moving_or_redrawn_button_exactly_once() {
    let browser = Browser::start();
    browser.open("about:blank");
    let page = "
        const button = document.body.appendChild(document.createElement('button'));
        button.textContent = 'Deploy';
        window.clicks = [];
        addEventListener('click', (event) => clicks.push(event.target === button));
        window.moveAt = (type, margin) => addEventListener(type, () => button.style.marginTop = margin, { once: true });
    ";
    browser.run(page, Vec::new());

    for movement in ["", "moveAt('mousedown', '200px')"] {
        browser.run(movement, Vec::new());
        browser.click("button");
    }
    assert_eq!(browser.value("clicks"), serde_json::json!([true, true]));

    // The portal redraws rows when their data changes, and disables buttons while its event stream reconnects.
    for change in [
        "button.replaceWith(button.cloneNode(true))",
        "button.inert = true; addEventListener('mouseup', () => setTimeout(() => button.inert = false))",
    ] {
        browser.open("about:blank");
        let page = format!(
            "const button = document.body.appendChild(document.createElement('button'));
            window.clicks = 0;
            addEventListener('click', (event) => clicks += event.target.matches('button'));
            addEventListener('mousedown', () => {{ {change} }}, {{ once: true }});"
        );
        browser.run(&page, Vec::new());
        browser.click("button");
        assert_eq!(browser.value("clicks"), 1, "{change}");
    }
}
