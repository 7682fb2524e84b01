//! HTTPS, with a client that checks certificates as browsers do.

use std::{
    io::{ErrorKind, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::Arc,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned, SupportedProtocolVersion,
    version::{TLS12, TLS13},
};
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject as _};
use serde_json::{Value, json};
use tests::{
    in_process::Nodes,
    reserved::Reserved,
    table::{KEY, PASSWORD},
};

use super::env;

const NAME: &str = "bramble.local";

/// An HTTPS client that connects to a node by host name and trusts only one certificate.
#[derive(Clone)]
pub(crate) struct HttpsClient {
    port: u16,
    name: &'static str,
    trusted_pem: String,
    version: &'static SupportedProtocolVersion,
    headers: String,
}

impl HttpsClient {
    /// Sends a request, and returns the raw response or the handshake error.
    pub(crate) fn send(
        &self,
        nodes: &mut Nodes,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<String, String> {
        let mut roots = RootCertStore::empty();
        roots
            .add(CertificateDer::from_pem_slice(self.trusted_pem.as_bytes()).unwrap())
            .unwrap();
        let config = ClientConfig::builder_with_provider(Arc::new(transport::default_provider()))
            .with_protocol_versions(&[self.version])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let mut tls =
            ClientConnection::new(Arc::new(config), ServerName::try_from(self.name).unwrap()).unwrap();
        let (name, headers, length) = (self.name, &self.headers, body.len());
        let request = format!(
            "{method} {path} HTTP/1.0\r\nhost: {name}\r\ncontent-length: {length}\r\n{headers}\r\n{body}"
        );
        tls.writer().write_all(request.as_bytes()).unwrap();
        let socket = nodes.wait("the port", |_| TcpStream::connect(("127.0.0.1", self.port)).ok());
        socket.set_nonblocking(true).unwrap();
        socket.set_nodelay(true).unwrap();
        let (mut stream, mut response) = (StreamOwned::new(tls, socket), Vec::new());
        let read = nodes.wait("the response", |_| match stream.read_to_end(&mut response) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => None,
            read => Some(read),
        });
        read.map_err(|error| error.to_string())?;
        Ok(String::from_utf8(response).unwrap())
    }

    /// Sends a request, and returns the response's status code.
    pub(crate) fn status(&self, nodes: &mut Nodes, method: &str, path: &str, body: &str) -> u16 {
        self.send(nodes, method, path, body).unwrap()[9..12]
            .parse()
            .unwrap()
    }

    pub(crate) fn with_server_name(&self, name: &'static str) -> Self {
        Self { name, ..self.clone() }
    }

    fn with_header(&self, header: &str) -> Self {
        let headers = format!("{header}\r\n");
        Self {
            headers,
            ..self.clone()
        }
    }
}

/// Creates `count` powered-off nodes, each with a reserved HTTPS port.
pub(crate) fn with_ports(count: usize) -> (Nodes, Vec<Reserved>) {
    let mut nodes = Nodes::new(count, KEY);
    let ports: Vec<_> = (0..count).map(|_| Reserved::new()).collect();
    for (node, port) in ports.iter().enumerate() {
        nodes.edit_settings(node, |card| {
            format!("https_port = {}\n{card}", port.address.port())
        });
    }
    (nodes, ports)
}

/// Starts the bramble and deploys the function `env`.
pub(crate) fn start(nodes: &mut Nodes, count: usize) {
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, count);
    nodes.change(0, "POST", "/system/functions", &env(1));
    nodes.wait("the function to respond", |nodes| {
        (0..count).all(|node| nodes.invoke(node, "env")).then_some(())
    });
}

/// Returns an admin client for `port` that trusts the bramble's certificate authority.
pub(crate) fn admin(nodes: &mut Nodes, port: &Reserved) -> HttpsClient {
    let anonymous = nodes.visitor(0);
    let authority = nodes.request_as(&anonymous, "GET", "/api/v1/https/authority", &Value::Null);
    HttpsClient {
        port: port.address.port(),
        name: NAME,
        trusted_pem: authority.text(),
        version: &TLS13,
        headers: format!(
            "authorization: Basic {}\r\n",
            STANDARD.encode(format!("admin:{PASSWORD}"))
        ),
    }
}

/// Returns the status of a plain HTTP request to `host`.
fn http_status(nodes: &mut Nodes, node: usize, host: &str, path: &str) -> Option<u16> {
    let sent = nodes.send(&nodes.visitor(node).with("host", host), "GET", path, &Value::Null);
    nodes
        .wait_for_response(sent)
        .map(|response| response.status.as_u16())
}

#[test]
fn every_node_serves_https_for_its_names_and_addresses() {
    let (mut nodes, ports) = with_ports(2);
    start(&mut nodes, 2);
    for (port, version) in ports.iter().zip([&TLS12, &TLS13]) {
        let admin = HttpsClient {
            version,
            ..admin(&mut nodes, port)
        };
        for name in [NAME, "127.0.0.1"] {
            for path in ["/ui/sign-in", "/system/functions", "/function/env"] {
                assert_eq!(
                    admin.with_server_name(name).status(&mut nodes, "GET", path, ""),
                    200,
                    "{name}{path}"
                );
            }
        }
        assert_eq!(
            nodes.received().pop().unwrap().headers["x-forwarded-proto"],
            "https"
        );
        let settings = admin.send(&mut nodes, "GET", "/api/v1/https", "").unwrap();
        assert!(
            settings.contains(&format!(r#""port":{}"#, admin.port)),
            "{settings}"
        );
        let refused = admin
            .with_server_name("bank.example")
            .send(&mut nodes, "GET", "/healthz", "");
        assert!(refused.unwrap_err().contains("not valid for name"));
    }

    let admin = admin(&mut nodes, &ports[1]);
    let up = nodes.up(0);
    let second = up.iter().find(|entry| nodes.number(entry) == 1).unwrap();
    let path = format!("/api/v1/nodes/{}/name", second["name"].as_str().unwrap());
    nodes.change(0, "PUT", &path, &json!({"name": "window"}));
    nodes.wait("its new name", |nodes| {
        admin
            .with_server_name("window.local")
            .send(nodes, "GET", "/healthz", "")
            .ok()
    });

    let form = format!("user=admin&password={}", PASSWORD.replace(' ', "+"));
    let browser = admin.with_header("content-type: application/x-www-form-urlencoded");
    let response = browser.send(&mut nodes, "POST", "/ui/sign-in", &form).unwrap();
    let cookie = response
        .lines()
        .find_map(|line| line.strip_prefix("set-cookie: "))
        .unwrap();
    assert!(cookie.starts_with("__Secure-bramble_session=") && cookie.ends_with("; Secure"));
    let session = cookie.split(';').next().unwrap();
    let mut status = |cookie: &str, path| {
        admin
            .with_header(&format!("cookie: {cookie}"))
            .status(&mut nodes, "GET", path, "")
    };
    assert_eq!(status(session, "/api/v1/session"), 200);
    assert_eq!(
        status(&session.replace("__Secure-", ""), "/api/v1/session"),
        401,
        "the plain HTTP cookie is not valid over HTTPS"
    );
    assert_eq!(status(session, "/function/env"), 200);
    assert!(!nodes.received().pop().unwrap().headers.contains_key("cookie"));
}

#[test]
fn https_only_mode_survives_a_power_cut_and_can_be_disabled() {
    let (mut nodes, ports) = with_ports(2);
    start(&mut nodes, 2);
    let refused = nodes.request(0, "PUT", "/api/v1/https", &json!({"only": true}));
    assert!(
        refused.status == 400 && refused.text().contains("locked out"),
        "{}",
        refused.text()
    );
    let up = nodes.up(0);
    let follower = nodes.number(up.iter().find(|node| node["leader"] != true).unwrap());
    let admin = admin(&mut nodes, &ports[follower]);
    assert_eq!(
        admin.status(&mut nodes, "PUT", "/api/v1/https", r#"{"only":true}"#),
        204
    );
    for node in 0..2 {
        nodes.wait("HTTP to be refused", |nodes| {
            (http_status(nodes, node, NAME, "/function/env") == Some(403)).then_some(())
        });
        assert_eq!(
            http_status(&mut nodes, node, "gateway:8080", "/function/env"),
            Some(200)
        );
        assert_eq!(http_status(&mut nodes, node, NAME, "/healthz"), Some(200));
    }
    let browser = nodes
        .visitor(follower)
        .with("host", NAME)
        .with("accept", "text/html");
    let redirect = nodes.request_as(&browser, "GET", "/ui/store", &Value::Null);
    assert_eq!(
        redirect.header("location"),
        format!("https://{NAME}:{}/ui/store", admin.port)
    );

    // The leader stays off, so the follower must read the HTTPS-only setting from its own SD card.
    (0..2).for_each(|node| nodes.unplug(node));
    nodes.power_on(follower);
    assert!(admin.send(&mut nodes, "GET", "/ui/", "").is_ok());
    assert_eq!(http_status(&mut nodes, follower, NAME, "/ui/"), Some(403));

    let leader = 1 - follower;
    let port = ports[leader].address.port();
    nodes.edit_settings(leader, |card| {
        card.replace(&format!("https_port = {port}"), "https_port = 0")
    });
    nodes.power_on(leader);
    nodes.wait("HTTP on the leader", |nodes| {
        (http_status(nodes, leader, NAME, "/function/env") == Some(200)).then_some(())
    });
    nodes.change(leader, "PUT", "/api/v1/https", &json!({"only": false}));
    nodes.wait("HTTP everywhere", |nodes| {
        (http_status(nodes, follower, NAME, "/function/env") == Some(200)).then_some(())
    });
}

#[test]
fn custom_certificate_is_served_without_leaking_its_key() {
    let (mut nodes, ports) = with_ports(1);
    start(&mut nodes, 1);
    let [site, other] =
        [(); 2].map(|()| rcgen::generate_simple_self_signed(["pi.example.org".to_owned()]).unwrap());
    let (chain, key) = (site.cert.pem(), site.signing_key.serialize_pem());
    let path = "/api/v1/https/certificate";
    let refused = nodes.request(0, "PUT", path, &json!({"chain": other.cert.pem(), "key": key}));
    assert!(
        refused.status == 400 && refused.text().contains("does not belong"),
        "{}",
        refused.text()
    );
    nodes.change(0, "PUT", path, &json!({"chain": chain, "key": key}));
    let admin = admin(&mut nodes, &ports[0]);
    let visitor = HttpsClient {
        trusted_pem: chain,
        ..admin.with_server_name("pi.example.org")
    };
    let connect = |nodes: &mut Nodes| visitor.send(nodes, "GET", "/healthz", "").ok();
    nodes.wait("the certificate", connect);
    let settings = admin.send(&mut nodes, "GET", "/api/v1/https", "").unwrap();
    assert!(settings.contains(r#""names":["pi.example.org"]"#), "{settings}");
    let line = key.lines().nth(2).unwrap();
    assert!(!settings.contains(line) && !nodes.log(0).contains(line));

    let passphrase = "green-otter-paper-violet";
    let backup = nodes.request(0, "POST", "/api/v1/backup", &json!({"passphrase": passphrase}));
    nodes.change(0, "DELETE", path, &Value::Null);
    nodes.wait("the certificate to be removed", |nodes| {
        connect(nodes).is_none().then_some(())
    });
    let restorer = nodes
        .visitor(0)
        .signed_in("admin", PASSWORD)
        .with("x-bramble-passphrase", passphrase);
    let selection = "/api/v1/restore/selection?confirmed=true&select=setting:certificate";
    let sent = nodes.send_bytes(&restorer, "POST", selection, backup.body);
    assert_eq!(
        nodes.wait_for_response(sent).unwrap().json()["added"],
        json!(["1 setting"])
    );
    nodes.wait("the certificate to be restored", connect);
}

#[test]
fn a_busy_https_port_is_retried_without_stopping_the_node() {
    let (mut nodes, ports) = with_ports(1);
    let other = TcpListener::bind(ports[0].address).unwrap();
    start(&mut nodes, 1);
    assert_eq!(nodes.log(0).matches("HTTPS is unavailable").count(), 1);
    assert_eq!(
        nodes.request(0, "GET", "/api/v1/https", &Value::Null).json()["port"],
        Value::Null
    );
    drop(other);
    let admin = admin(&mut nodes, &ports[0]);
    assert_eq!(admin.status(&mut nodes, "GET", "/function/env", ""), 200);
}
