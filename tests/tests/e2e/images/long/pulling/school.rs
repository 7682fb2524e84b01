//! A bramble behind a filter, with a registry that keeps its files on another host.
//!
//! ```text
//!   Pi ──► the registry, on the Pi's own loopback, where Docker needs no certificate
//!    └───► the filter and the file store, on the laptop
//! ```

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use api::text::hex;
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tests::apps::Bramble;

use crate::images::{archive::architecture, lock_docker};

const REGISTRY: &str = "127.0.0.1:5000";
pub(super) const FILE_STORE: &str = "10.77.0.254:8000";

/// What the Pis can reach.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Access {
    #[default]
    Everything,
    OnlyTheRegistry,
    Nothing,
}

#[derive(Default)]
struct Internet {
    access: Access,
    /// The type and content of each file, by the last part of its path.
    files: BTreeMap<String, (String, Vec<u8>)>,
}

pub(super) struct School {
    pub(super) bramble: Bramble,
    internet: Arc<Mutex<Internet>>,
    _lock: File,
}

impl School {
    pub(super) fn start(pis: usize) -> Option<Self> {
        let _lock = lock_docker()?;
        let (bramble, internet) = (Bramble::start(pis)?, Arc::default());
        let registries = bramble.lan.hosts.iter();
        let registries = registries.map(|host| host.inside(|| TcpListener::bind(REGISTRY)));
        for listener in registries.chain([bramble.lan.on_laptop(|| TcpListener::bind(FILE_STORE))]) {
            let (listener, internet) = (listener.unwrap(), Arc::clone(&internet));
            thread::spawn(move || {
                for stream in listener.incoming() {
                    _ = stream.and_then(|stream| respond(&stream, &internet));
                }
            });
        }
        Some(Self {
            bramble,
            internet,
            _lock,
        })
    }

    pub(super) fn allow(&self, access: Access) {
        self.internet.lock().access = access;
    }

    /// Returns the name of the image `tag`.
    pub(super) fn name(tag: &str) -> String {
        format!("{REGISTRY}/team/hello:{tag}")
    }

    /// Publishes an archive with one layer as `tag`, and again as `tag-alone` without a manifest list. The list names this
    /// machine's platform, whatever the image's configuration says.
    pub(super) fn publish(&self, tag: &str, archive: &[u8]) {
        let files = &mut self.internet.lock().files;
        let mut store = |kind: &str, bytes: Vec<u8>, tag: Option<String>| {
            let kind = format!("application/vnd.oci.image.{kind}");
            let descriptor = json!({"mediaType": kind, "digest": digest(&bytes), "size": bytes.len()});
            for name in tag.into_iter().chain([digest(&bytes)]) {
                files.insert(name, (kind.clone(), bytes.clone()));
            }
            descriptor
        };
        let mut archive = tar::Archive::new(archive);
        let mut entries = archive.entries().unwrap();
        let [layer, config] = ["layer.v1.tar", "config.v1+json"].map(|kind| {
            let mut bytes = Vec::new();
            entries.next().unwrap().unwrap().read_to_end(&mut bytes).unwrap();
            store(kind, bytes, None)
        });
        let mut store_json = |kind: &str, mut value: Value, tag: String| {
            value["schemaVersion"] = json!(2);
            value["mediaType"] = json!(format!("application/vnd.oci.image.{kind}"));
            store(kind, value.to_string().into_bytes(), Some(tag))
        };
        let manifest = json!({"config": config, "layers": [layer]});
        let mut entry = store_json("manifest.v1+json", manifest, format!("{tag}-alone"));
        entry["platform"] = json!({"os": "linux", "architecture": architecture()});
        store_json("index.v1+json", json!({"manifests": [entry]}), tag.to_owned());
    }
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex(&Sha256::digest(bytes)))
}

/// Handles one request to the registry or the file store.
fn respond(mut stream: &TcpStream, internet: &Mutex<Internet>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    // Docker tries TLS first, which starts with a control character.
    if !reader.fill_buf()?.first().is_some_and(u8::is_ascii_uppercase) {
        return stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    }
    let lines = reader.lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join(" ");
    let path = head.split(' ').nth(1).unwrap_or_default();
    let name = path.rsplit('/').next().unwrap_or_default();
    let internet = internet.lock();
    let (status, headers, body): (_, _, &[u8]) = match internet.files.get(name) {
        _ if internet.access == Access::Nothing => return Ok(()),
        _ if internet.access == Access::OnlyTheRegistry && path.starts_with("/files/") => (
            403,
            "Content-Type: text/html".to_owned(),
            b"<h1>Access denied</h1>",
        ),
        _ if path.contains("/blobs/") => (307, format!("Location: http://{FILE_STORE}/files/{name}"), b""),
        Some((kind, bytes)) => {
            let headers = format!("Content-Type: {kind}\r\nDocker-Content-Digest: {}", digest(bytes));
            (200, headers, bytes)
        }
        None => {
            let status = if path == "/v2/" { 200 } else { 404 };
            (status, "Content-Type: application/json".to_owned(), b"{}")
        }
    };
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status} X\r\n{headers}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    )?;
    stream.write_all(if head.starts_with("HEAD") { b"" } else { body })
}
