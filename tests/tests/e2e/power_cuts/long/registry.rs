//! Debian's registry on each Pi's own loopback, where Docker needs no certificate. All serve the same folder.

use std::{
    collections::BTreeMap,
    fs,
    io::Read as _,
    net::TcpStream,
    process::{Command, Stdio},
};

use api::text::hex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;
use tests::{demo::wait_for, hosts::Host, process::Background};

pub(super) const ADDRESS: &str = "127.0.0.1:5000";

pub(super) struct Registries {
    folder: TempDir,
    servers: Vec<Background>,
}

impl Registries {
    pub(super) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = json!({
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": folder.path()}},
            "http": {"addr": ADDRESS},
        });
        fs::write(folder.path().join("registry.yml"), config.to_string()).unwrap();
        let servers = Vec::new();
        Self { folder, servers }
    }

    /// Starts the registry for a host that is off. A cut ends it together with that host's processes.
    pub(super) fn serve(&mut self, host: &Host) {
        let mut server = Command::new("docker-registry");
        server.arg("serve").arg(self.folder.path().join("registry.yml"));
        self.servers.push(host.inside(|| {
            let server = Background::start(server.stdout(Stdio::null()).stderr(Stdio::null()));
            wait_for("the registry to listen", || TcpStream::connect(ADDRESS).ok());
            server
        }));
    }

    /// Adds the image in a `docker save` archive as `name:latest`.
    pub(super) fn add(&self, name: &str, archive: &[u8]) {
        let mut files = BTreeMap::new();
        for entry in tar::Archive::new(archive).entries().unwrap() {
            let (mut entry, mut bytes) = (entry.unwrap(), Vec::new());
            entry.read_to_end(&mut bytes).unwrap();
            files.insert(entry.path().unwrap().display().to_string(), bytes);
        }
        let write = |path: String, bytes: &[u8]| {
            let path = self.folder.path().join("docker/registry/v2").join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        };
        let store = |kind: &str, links: &str, bytes: &[u8]| {
            let hash = hex(&Sha256::digest(bytes));
            let digest = format!("sha256:{hash}");
            write(format!("blobs/sha256/{}/{hash}/data", &hash[..2]), bytes);
            write(
                format!("repositories/{name}/{links}/sha256/{hash}/link"),
                digest.as_bytes(),
            );
            json!({"mediaType": format!("application/vnd.oci.image.{kind}"), "digest": digest, "size": bytes.len()})
        };
        let blob = |kind, path: &Value| store(kind, "_layers", &files[path.as_str().unwrap()]);
        let listed = &serde_json::from_slice::<Value>(&files["manifest.json"]).unwrap()[0];
        let layers = listed["Layers"].as_array().unwrap().iter();
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": blob("config.v1+json", &listed["Config"]),
            "layers": Vec::from_iter(layers.map(|layer| blob("layer.v1.tar", layer))),
        });
        let stored = store(
            "manifest.v1+json",
            "_manifests/revisions",
            manifest.to_string().as_bytes(),
        );
        let tag = format!("repositories/{name}/_manifests/tags/latest/current/link");
        write(tag, stored["digest"].as_str().unwrap().as_bytes());
    }
}
