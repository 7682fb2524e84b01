//! A minimal image registry. It listens on loopback, where Docker allows plain HTTP.

use std::{collections::BTreeMap, convert::Infallible, io::Read, net::SocketAddr, sync::Arc};

use agent::images::builtin::{Archive, Builtins};
use api::text::hex;
use bytes::Bytes;
use http::{Response, StatusCode, header};
use http_body_util::Full;
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;

pub(crate) const MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
pub(crate) const LIST: &str = "application/vnd.docker.distribution.manifest.list.v2+json";

/// Content with its media type.
type Blob = (Bytes, &'static str);

struct Blobs {
    all: Vec<Blob>,
    /// The request path of each tag, with its manifest's digest.
    tags: Vec<(&'static str, String)>,
}

/// Unpacks a tar archive.
pub(crate) fn files_in(archive: &[u8]) -> BTreeMap<String, Bytes> {
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(archive).entries().unwrap() {
        let mut entry = entry.unwrap();
        let name = entry.path().unwrap().display().to_string();
        let mut bytes = Vec::new();
        entry.read_to_end(&mut bytes).unwrap();
        files.insert(name, Bytes::from(bytes));
    }
    files
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex(&Sha256::digest(bytes)))
}

/// Starts a registry with two images. `team/env:1` is a copy of `bramble/env`, and `team/foreign:1` is built for
/// another CPU architecture.
pub(crate) async fn start() -> SocketAddr {
    let builtins = Arc::new(Builtins::load(&crate::docker::world::builtin_dir()).unwrap());
    let mut archive = Vec::new();
    Archive::new(&builtins, None)
        .unwrap()
        .write(&mut archive)
        .unwrap();
    let files = files_in(&archive);
    let index: serde_json::Value = serde_json::from_slice(&files["manifest.json"]).unwrap();
    let name = |pointer: &str| index.pointer(pointer).unwrap().as_str().unwrap();
    let (config, layer) = (
        files[name("/0/Config")].clone(),
        files[name("/0/Layers/0")].clone(),
    );
    let manifest = serde_json::json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": {
            "mediaType": "application/vnd.docker.container.image.v1+json",
            "size": config.len(),
            "digest": digest(&config),
        },
        "layers": [{
            "mediaType": "application/vnd.docker.image.rootfs.diff.tar",
            "size": layer.len(),
            "digest": digest(&layer),
        }],
    });
    let manifest = Bytes::from(manifest.to_string());
    let foreign = serde_json::json!({
        "schemaVersion": 2,
        "mediaType": LIST,
        "manifests": [{
            "mediaType": MANIFEST,
            "size": manifest.len(),
            "digest": digest(&manifest),
            "platform": {"os": "linux", "architecture": "s390x"},
        }],
    });
    let foreign = Bytes::from(foreign.to_string());
    let tags = vec![
        ("/v2/team/env/manifests/1", digest(&manifest)),
        ("/v2/team/foreign/manifests/1", digest(&foreign)),
    ];
    let binary = "application/octet-stream";
    let all = vec![
        (config, binary),
        (layer, binary),
        (manifest, MANIFEST),
        (foreign, LIST),
    ];
    serve(all, tags).await
}

/// Starts a registry in which every repository has `all` blobs and manifests.
pub(crate) async fn serve(all: Vec<Blob>, tags: Vec<(&'static str, String)>) -> SocketAddr {
    let stored = Arc::new(Blobs { all, tags });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let stored = stored.clone();
            let service = service_fn(move |request: http::Request<hyper::body::Incoming>| {
                let response = stored.respond(request.uri().path());
                async move { Ok::<_, Infallible>(response) }
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    address
}

impl Blobs {
    fn respond(&self, path: &str) -> Response<Full<Bytes>> {
        let tag = self.tags.iter().find(|(tag, _)| *tag == path);
        let wanted = tag.map_or(path, |(_, digest)| digest);
        let found = match path {
            "/v2/" => Some((Bytes::from_static(b"{}"), "application/json")),
            _ => self
                .all
                .iter()
                .find(|(bytes, _)| wanted.ends_with(&digest(bytes)))
                .cloned(),
        };
        let response = Response::builder();
        match found {
            Some((bytes, kind)) => response
                .header(header::CONTENT_TYPE, kind)
                .header("docker-content-digest", digest(&bytes))
                .body(Full::new(bytes)),
            None => response
                .status(StatusCode::NOT_FOUND)
                .header(header::CONTENT_TYPE, "application/json")
                .body(Full::new(
                    r#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}"#.into(),
                )),
        }
        .unwrap()
    }
}
