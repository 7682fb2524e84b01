//! Tests against a registry on loopback that implements the real protocol, including tokens, manifest lists and
//! redirects.

use std::{net::SocketAddr, sync::Arc};

use axum::{
    Json, Router,
    body::Body,
    extract::{Path, Request, State},
    response::{IntoResponse, Redirect, Response},
    routing::get,
};
use parking_lot::Mutex;
use serde_json::json;
use tokio::net::TcpListener;

use super::*;

mod redirects;

#[derive(Clone, Copy, PartialEq)]
enum AuthMode {
    Open,
    Basic,
    Token,
}

struct Registry {
    address: SocketAddr,
    auth: AuthMode,
    config: Vec<u8>,
    image: Vec<u8>,
    list: Vec<u8>,
    /// The method and tag of each manifest request, such as `GET 1`.
    requests: Mutex<Vec<String>>,
}

const LIST: &str = "application/vnd.oci.image.index.v1+json";
const IMAGE: &str = "application/vnd.oci.image.manifest.v1+json";

async fn registry(auth: AuthMode) -> Arc<Registry> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = br#"{"os":"linux","architecture":"arm64","variant":"v8"}"#.to_vec();
    let image = serde_json::to_vec(&json!({
        "schemaVersion": 2, "mediaType": IMAGE,
        "config": {"digest": sha256(&config), "size": config.len()},
        "layers": [{"digest": "sha256:layer", "size": 1000}],
    }))
    .unwrap();
    let list = serde_json::to_vec(&json!({
        "schemaVersion": 2, "mediaType": LIST,
        "manifests": [
            {"digest": sha256(&image), "platform": {"os": "linux", "architecture": "arm64"}},
            {"digest": "sha256:never-asked-for", "platform": {"os": "linux", "architecture": "s390x"}},
        ],
    }))
    .unwrap();
    let registry = Arc::new(Registry {
        address: listener.local_addr().unwrap(),
        auth,
        config,
        image,
        list,
        requests: Mutex::default(),
    });
    let router = Router::new()
        .route("/token", get(token))
        .route("/elsewhere/{digest}", get(blob_store))
        .fallback(v2)
        .with_state(registry.clone());
    tokio::spawn(async move { serve(listener, router).await });
    registry
}

async fn serve(listener: TcpListener, router: Router) {
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let service = hyper_util::service::TowerToHyperService::new(router.clone());
        tokio::spawn(
            hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service),
        );
    }
}

use hyper_util::rt::TokioIo;

async fn token(State(registry): State<Arc<Registry>>, request: Request) -> Response {
    let query = request.uri().query().unwrap_or_default();
    assert!(
        query.contains("service=test") && query.contains("scope=repository%3Ateam%2Fhello%3Apull"),
        "{query}"
    );
    let authorization = request.headers().get(header::AUTHORIZATION);
    if registry.auth == AuthMode::Token && authorization.is_none_or(|value| value != "Basic YWRhOmxvdmVsYWNl")
    {
        return StatusCode::UNAUTHORIZED.into_response();
    }
    Json(json!({"access_token": "sesame", "expires_in": 60})).into_response()
}

/// Simulates the file store that blob requests are redirected to.
async fn blob_store(State(registry): State<Arc<Registry>>, Path(_): Path<String>) -> Vec<u8> {
    registry.config.clone()
}

async fn v2(State(registry): State<Arc<Registry>>, request: Request) -> Response {
    let authorization = request.headers().get(header::AUTHORIZATION);
    let (expected, challenge) = match registry.auth {
        AuthMode::Open => (None, String::new()),
        AuthMode::Basic => (Some("Basic YWRhOmxvdmVsYWNl"), "Basic realm=\"x\"".to_owned()),
        AuthMode::Token => (
            Some("Bearer sesame"),
            format!(
                "Bearer realm=\"http://{}/token\",service=\"test\"",
                registry.address
            ),
        ),
    };
    if expected.is_some_and(|expected| authorization.is_none_or(|value| value != expected)) {
        return Response::builder()
            .status(StatusCode::UNAUTHORIZED)
            .header(header::WWW_AUTHENTICATE, challenge)
            .body(Body::empty())
            .unwrap();
    }
    let path = request.uri().path();
    let path_is = |end: &str| path == format!("/v2/team/hello/{end}");
    let respond = |kind: &str, bytes: &[u8]| {
        let headers = [
            (header::CONTENT_TYPE.as_str(), kind.to_owned()),
            (DIGEST, sha256(bytes)),
        ];
        (headers, bytes.to_vec()).into_response()
    };
    if let Some(tag) = path.strip_prefix("/v2/team/hello/manifests/") {
        let entry = format!("{} {tag}", request.method());
        registry.requests.lock().push(entry);
    }
    if path_is("manifests/busy") {
        return (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "900")]).into_response();
    }
    if path_is("manifests/1") {
        respond(LIST, &registry.list)
    } else if path_is("manifests/single") || path_is(&format!("manifests/{}", sha256(&registry.image))) {
        respond(IMAGE, &registry.image)
    } else if path_is(&format!("manifests/{}", sha256(b"damaged"))) {
        respond(IMAGE, b"other bytes")
    } else if path_is(&format!("blobs/{}", sha256(&registry.config))) {
        Redirect::temporary("/elsewhere/x").into_response()
    } else {
        StatusCode::NOT_FOUND.into_response()
    }
}

async fn resolve(registry: &Registry, image: &str, password: Option<&str>) -> Result<ImageFacts, String> {
    resolve_with_known(registry, image, &[], password)
        .await
        .map_err(|error| error.to_string())
}

async fn resolve_with_known(
    registry: &Registry,
    image: &str,
    known: &[Arc<ImageFacts>],
    password: Option<&str>,
) -> Result<ImageFacts, RegistryError> {
    let reference = format!("{}/team/hello{image}", registry.address).parse().unwrap();
    let credentials = password.map(|password| RegistryCredentials {
        username: "ada".to_owned(),
        password: password.to_owned(),
    });
    look_up(&reference, known, credentials.as_ref(), Timestamp::default()).await
}

#[tokio::test]
async fn manifest_list_provides_all_platforms_in_one_request() {
    let registry = registry(AuthMode::Open).await;
    let facts = resolve(&registry, ":1", None).await.unwrap();
    assert_eq!(facts.digest, sha256(&registry.list));
    let platforms: Vec<_> = facts.variants.keys().map(ToString::to_string).collect();
    assert_eq!(platforms, ["linux/arm64", "linux/s390x"]);
    let arm64 = &facts.variants[&"linux/arm64".parse().unwrap()];
    assert_eq!(arm64.ids, [sha256(&registry.image)].into());
    assert_eq!(*registry.requests.lock(), ["GET 1"]);
}

#[tokio::test]
async fn layer_is_downloaded_with_a_token_and_through_a_redirect() {
    let registry = registry(AuthMode::Token).await;
    let reference = format!("{}/team/hello:1", registry.address).parse().unwrap();
    let digest = sha256(&registry.config);
    let refused = open_layer(&reference, &digest, None).await;
    assert!(
        matches!(refused, Err(RegistryError::Denied { .. })),
        "{refused:?}"
    );
    let credentials = RegistryCredentials {
        username: "ada".to_owned(),
        password: "lovelace".to_owned(),
    };
    let (size, layer) = open_layer(&reference, &digest, Some(&credentials)).await.unwrap();
    assert_eq!(size, registry.config.len() as u64);
    assert_eq!(read_body(layer, MAX_BYTES).await.unwrap(), registry.config);
}

#[tokio::test]
async fn a_known_image_is_checked_without_a_download() {
    let registry = registry(AuthMode::Token).await;
    let password = Some("lovelace");
    let known = [Arc::new(resolve(&registry, ":1", password).await.unwrap())];
    registry.requests.lock().clear();
    let again = resolve_with_known(&registry, ":1", &known, password)
        .await
        .unwrap();
    assert_eq!(again, *known[0]);
    assert!(registry.requests.lock().iter().all(|request| request == "HEAD 1"));
    let other = resolve_with_known(&registry, ":single", &known, password)
        .await
        .unwrap();
    assert_eq!(other.digest, sha256(&registry.image));
    let error = resolve_with_known(&registry, ":1", &known, None)
        .await
        .unwrap_err();
    assert!(matches!(error, RegistryError::Denied { .. }), "{error}");
}

#[tokio::test]
async fn rate_limit_error_includes_the_retry_delay() {
    let registry = registry(AuthMode::Open).await;
    let known = [Arc::new(resolve(&registry, ":1", None).await.unwrap())];
    for known in [&known[..], &[]] {
        let error = resolve_with_known(&registry, ":busy", known, None)
            .await
            .unwrap_err();
        let RegistryError::RateLimited { pause, .. } = error else {
            panic!("{error}")
        };
        assert_eq!(pause, Some(Duration::from_secs(900)));
    }
}

#[tokio::test]
async fn platform_is_read_from_the_config_if_there_is_no_manifest_list() {
    let registry = registry(AuthMode::Open).await;
    let facts = resolve(&registry, ":single", None).await.unwrap();
    assert_eq!(facts.digest, sha256(&registry.image));
    assert!(facts.variants.contains_key(&"linux/arm64".parse().unwrap()));
    let by_digest = resolve(&registry, &format!("@{}", sha256(&registry.image)), None).await;
    assert_eq!(by_digest.unwrap().digest, facts.digest);
}

#[tokio::test]
async fn credentials_are_sent_in_the_form_that_the_registry_requires() {
    for auth in [AuthMode::Basic, AuthMode::Token] {
        let registry = registry(auth).await;
        assert!(resolve(&registry, ":1", Some("lovelace")).await.is_ok());
        let wrong = resolve(&registry, ":1", Some("wrong")).await.unwrap_err();
        assert!(wrong.contains("with these credentials"), "{wrong}");
        let none = resolve(&registry, ":1", None).await.unwrap_err();
        assert!(none.contains("without credentials"), "{none}");
    }
}

#[tokio::test]
async fn missing_or_corrupt_image_is_reported() {
    let registry = registry(AuthMode::Open).await;
    let missing = resolve(&registry, ":2", None).await.unwrap_err();
    assert!(
        missing.contains("has no image with this name and tag"),
        "{missing}"
    );
    let damaged = resolve(&registry, &format!("@{}", sha256(b"damaged")), None)
        .await
        .unwrap_err();
    assert!(
        damaged.contains("the image does not match the requested digest"),
        "{damaged}"
    );
}

#[tokio::test]
async fn an_unreachable_registry_is_reported_with_a_message() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let reference = format!("{address}/x:1").parse().unwrap();
    let error = look_up(&reference, &[], None, Timestamp::default())
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains(&format!("{address} cannot be reached")), "{error}");
}
