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
