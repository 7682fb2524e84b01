//! Tests for redirects between two servers on different ports of the same host.

use super::*;

const BASIC: &str = "Basic YWRhOmxvdmVsYWNl";

/// A server that records the path and the `Authorization` header of each request.
struct Server {
    address: SocketAddr,
    requests: Arc<Mutex<Vec<(String, String)>>>,
}

impl Server {
    /// `respond` gets the server's own address, the path with its query, and the `Authorization` header.
    async fn start(
        respond: impl Fn(SocketAddr, &str, &str) -> Response + Clone + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Arc::<Mutex<Vec<_>>>::default();
        let log = Arc::clone(&requests);
        let router = Router::new().fallback(move |uri: http::Uri, headers: HeaderMap| async move {
            let authorization = headers.get(header::AUTHORIZATION);
            let authorization = authorization.map_or("", |value| value.to_str().unwrap());
            log.lock().push((uri.to_string(), authorization.to_owned()));
            respond(address, &uri.to_string(), authorization)
        });
        tokio::spawn(serve(listener, router));
        Self { address, requests }
    }

    fn authorizations(&self) -> Vec<String> {
        let requests = self.requests.lock();
        requests.iter().map(|(_, header)| header.clone()).collect()
    }

    async fn look_up(&self) -> Result<ImageFacts, RegistryError> {
        let reference = format!("{}/team/hello:1", self.address).parse().unwrap();
        let credentials = RegistryCredentials {
            username: "ada".to_owned(),
            password: "lovelace".to_owned(),
        };
        look_up(&reference, &[], Some(&credentials), Timestamp::default()).await
    }
}

fn challenge(text: &str) -> Response {
    (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, text)]).into_response()
}

fn redirect(location: &str) -> Response {
    Redirect::temporary(location).into_response()
}

fn issue(token: &str) -> Response {
    Json(json!({"token": token})).into_response()
}

fn list() -> Response {
    let entry = json!({"digest": "sha256:1", "platform": {"os": "linux", "architecture": "arm64"}});
    Json(json!({"schemaVersion": 2, "mediaType": LIST, "manifests": [entry]})).into_response()
}

/// A registry that requires the password, and then redirects to `mirror`.
async fn redirecting_to(mirror: &Server) -> Server {
    let location = format!("http://{}/v2/mirror/hello/manifests/1", mirror.address);
    Server::start(move |_, _, authorization| match authorization {
        BASIC => redirect(&location),
        _ => challenge("Basic"),
    })
    .await
}

#[tokio::test]
async fn redirect_target_gets_its_own_token_instead_of_the_password() {
    for (scope, requested) in [
        (r#",scope="repository:other:pull""#, "repository%3Aother%3Apull"),
        ("", "repository%3Amirror%2Fhello%3Apull"),
    ] {
        let mirror = Server::start(move |own, path, authorization| match authorization {
            _ if path.starts_with("/token") => issue("of-mirror"),
            "Bearer of-mirror" => list(),
            _ => challenge(&format!(r#"Bearer realm="http://{own}/token"{scope}"#)),
        })
        .await;
        let registry = redirecting_to(&mirror).await;
        registry.look_up().await.unwrap();
        assert_eq!(registry.authorizations(), ["", BASIC]);
        assert_eq!(mirror.authorizations(), ["", "", "Bearer of-mirror"]);
        assert_eq!(mirror.requests.lock()[1].0, format!("/token?scope={requested}"));
    }
}

#[tokio::test]
async fn lookup_fails_if_the_redirect_target_requires_a_password() {
    let mirror = Server::start(|_, _, _| challenge("Basic")).await;
    let error = redirecting_to(&mirror).await.look_up().await.unwrap_err();
    let expected = format!("{} denied access without credentials", mirror.address);
    assert!(error.to_string().starts_with(&expected), "{error}");
    assert_eq!(mirror.authorizations(), [""]);
}

#[tokio::test]
async fn token_request_drops_the_password_when_redirected_to_another_server() {
    let other = Server::start(|_, _, _| issue("public")).await;
    let location = format!("http://{}/token", other.address);
    let registry = Server::start(move |own, path, authorization| match authorization {
        _ if path.starts_with("/token") => redirect("moved"),
        _ if path == "/moved" => redirect(&location),
        "Bearer public" => list(),
        _ => challenge(&format!(r#"Bearer realm="http://{own}/token""#)),
    })
    .await;
    registry.look_up().await.unwrap();
    assert_eq!(registry.authorizations(), ["", BASIC, BASIC, "Bearer public"]);
    assert_eq!(other.authorizations(), [""]);
}

#[tokio::test]
async fn a_redirect_loop_fails() {
    let registry = Server::start(|_, path, _| redirect(path)).await;
    let error = registry.look_up().await.unwrap_err();
    assert!(
        error.to_string().ends_with("status 307 Temporary Redirect"),
        "{error}"
    );
}

fn page(status: StatusCode) -> Response {
    (status, axum::response::Html("<h1>Access denied</h1>")).into_response()
}

/// A registry whose tag `1` is a list, and which redirects requests for files to `store`.
async fn storing_at(store: SocketAddr) -> Server {
    Server::start(move |_, path, _| match path.strip_prefix("/v2/team/hello/") {
        Some("manifests/1") => list(),
        Some("manifests/sha256:1") => {
            let layers = [("sha256:small", 1), ("sha256:large", 2)];
            let layers = layers.map(|(digest, size)| json!({"digest": digest, "size": size}));
            Json(json!({"schemaVersion": 2, "config": {"digest": "sha256:c"}, "layers": layers}))
                .into_response()
        }
        _ => redirect(&format!("http://{store}{path}?signature=secret")),
    })
    .await
}

async fn check(registry: &Server) -> Result<(), RegistryError> {
    let reference = format!("{}/team/hello:1", registry.address).parse().unwrap();
    check_download(&reference, None).await
}

#[track_caller]
fn assert_blames(error: &RegistryError, expected: SocketAddr) {
    assert!(
        matches!(error, RegistryError::OtherHost { host, .. } if *host == expected.to_string()),
        "{error:?}"
    );
    assert!(!error.to_string().contains("secret"), "{error}");
}

#[tokio::test]
async fn download_check_requests_only_the_largest_layer() {
    let store = Server::start(|_, _, _| vec![0_u8; 2].into_response()).await;
    check(&storing_at(store.address).await).await.unwrap();
    let requests = store.requests.lock();
    assert!(
        matches!(&requests[..], [(path, _)] if path.contains("sha256:large")),
        "{requests:?}"
    );
}

#[tokio::test]
async fn blocked_file_store_is_named_however_the_filter_responds() {
    let filters: [fn() -> Response; 5] = [
        || page(StatusCode::FORBIDDEN),
        || page(StatusCode::OK),
        || page(StatusCode::SERVICE_UNAVAILABLE),
        || StatusCode::FORBIDDEN.into_response(),
        || redirect("ftp://127.0.0.1/blocked"),
    ];
    for filter in filters {
        let store = Server::start(move |_, _, _| filter()).await;
        let error = check(&storing_at(store.address).await).await.unwrap_err();
        assert_blames(&error, store.address);
    }
    let unused = tokio::net::TcpSocket::new_v4().unwrap();
    unused.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = unused.local_addr().unwrap();
    assert_blames(&check(&storing_at(closed).await).await.unwrap_err(), closed);
}

#[tokio::test]
async fn blocked_token_service_is_told_apart_from_one_that_denies_access() {
    let filter = Server::start(|_, _, _| page(StatusCode::FORBIDDEN)).await;
    let strict = Server::start(|_, _, _| (StatusCode::FORBIDDEN, Json(json!({}))).into_response()).await;
    let error_with = async |service: SocketAddr| {
        let header = format!(r#"Bearer realm="http://{service}/token""#);
        let registry = Server::start(move |_, _, _| challenge(&header)).await;
        registry.look_up().await.unwrap_err()
    };
    assert_blames(&error_with(filter.address).await, filter.address);
    let error = error_with(strict.address).await;
    assert!(matches!(error, RegistryError::Denied { .. }), "{error}");
}

#[tokio::test]
async fn blocked_registry_is_not_mistaken_for_a_private_image() {
    let filter = Server::start(|_, _, _| page(StatusCode::FORBIDDEN)).await;
    let error = filter.look_up().await.unwrap_err();
    assert!(error.to_string().contains("probably from a filter"), "{error}");
}
