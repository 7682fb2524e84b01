//! A blocking HTTP client that sends requests exactly as specified, as an unmodified OpenFaaS client would.

use std::{net::IpAddr, sync::OnceLock, time::Duration};

use base64::Engine as _;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::{
    client::legacy::{Client as Pool, connect::HttpConnector},
    rt::TokioExecutor,
};
use serde_json::Value;
use tokio::{
    runtime::{Builder, Runtime},
    time::timeout,
};

use crate::following::StreamingResponse;

/// Returns the runtime that all clients in this process share.
pub fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime can be made")
    })
}

/// An HTTP client for one base URL.
#[derive(Clone, Debug)]
pub struct Client {
    base: String,
    headers: Vec<(String, String)>,
    timeout: Option<Duration>,
    shows_errors: bool,
    pool: Pool<HttpConnector, Full<Bytes>>,
}

/// A complete response.
#[derive(Debug)]
pub struct TestResponse {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl TestResponse {
    /// Returns the body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Returns the body as JSON, or `null` if it is not valid JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or(Value::Null)
    }

    /// Returns a header's value, or an empty string if it is absent.
    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }
}

impl Client {
    /// Creates a client for a base URL such as `http://host:port`.
    pub fn new(base: &str) -> Self {
        let pool = Pool::builder(TokioExecutor::new()).build_http();
        Self {
            base: base.trim_end_matches('/').to_owned(),
            headers: Vec::new(),
            timeout: None,
            shows_errors: false,
            pool,
        }
    }

    /// Adds a header to every request.
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds Basic credentials.
    pub fn signed_in(self, user: &str, password: &str) -> Self {
        let credentials = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
        self.with("authorization", &format!("Basic {credentials}"))
    }

    /// Makes the blocking methods fetch a function's hidden error with this client's credentials, as `bramble invoke`
    /// does, and return it instead of the gateway's replacement.
    pub fn showing_errors(mut self) -> Self {
        self.shows_errors = true;
        self
    }

    /// Returns the error that the gateway has replaced with `hidden`, in a call of `path`.
    fn hidden_error(&self, path: &str, hidden: &TestResponse) -> Option<TestResponse> {
        if !self.shows_errors || !hidden.header("x-bramble-i18n").contains("gateway.hidden-error") {
            return None;
        }
        let function = path.strip_prefix("/function/")?.split(['/', '?']).next()?;
        let (name, namespace) = function.split_once('.').unwrap_or((function, "openfaas-fn"));
        let call = hidden.header("x-call-id");
        let path = format!("/api/v1/functions/{namespace}/{name}/errors/{call}");
        let error = self.try_send("GET", &path, Bytes::new())?.json();
        let mut headers = hidden.headers.clone();
        headers.remove("x-bramble-i18n");
        for (name, value) in error["headers"].as_object()? {
            headers.insert(HeaderName::try_from(name).ok()?, value.as_str()?.parse().ok()?);
        }
        Some(TestResponse {
            status: hidden.status,
            headers,
            body: error["text"].as_str()?.to_owned().into(),
        })
    }

    /// Adds the cookie that the portal's sign-in page sets for these credentials.
    pub fn with_session(self, user: &str, password: &str) -> Self {
        let password = password.replace('%', "%25").replace('+', "%2B");
        let response = self
            .clone()
            .with("content-type", "application/x-www-form-urlencoded")
            .post("/ui/sign-in", format!("user={user}&password={password}"));
        assert_eq!(response.status, 303, "{}", response.text());
        let cookie = response.header("set-cookie").split(';').next();
        self.with("cookie", cookie.expect("a cookie"))
    }

    /// Replaces the base URL.
    pub fn at(mut self, base: &str) -> Self {
        base.trim_end_matches('/').clone_into(&mut self.base);
        self
    }

    /// Appends `path` to the base URL.
    pub fn with_path_prefix(mut self, path: &str) -> Self {
        self.base.push_str(path);
        self
    }

    /// Sets the local address that connections come from.
    pub fn from_address(mut self, address: IpAddr) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_local_address(Some(address));
        self.pool = Pool::builder(TokioExecutor::new()).build(connector);
        self
    }

    /// Sets the timeout after which an incomplete response is treated as no response.
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    fn request(&self, method: &str, path: &str, body: impl Into<Bytes>) -> Request<Full<Bytes>> {
        let mut request = Request::builder()
            .method(Method::from_bytes(method.as_bytes()).expect("a method"))
            .uri(format!("{}{path}", self.base));
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        request.body(Full::new(body.into())).expect("a request")
    }

    /// Sends a GET request and returns the lines of the streaming response as they arrive.
    pub fn follow(&self, path: &str) -> StreamingResponse {
        runtime().block_on(self.start_following(path))
    }

    /// Like [`Self::follow`], but on any runtime.
    pub(crate) async fn start_following(&self, path: &str) -> StreamingResponse {
        let response = self.pool.request(self.request("GET", path, Bytes::new()));
        StreamingResponse::new(response.await.expect("the server responds"))
    }

    /// Sends a GET request, and returns the streaming body if it succeeds.
    pub async fn stream(&self, path: &str) -> Option<hyper::body::Incoming> {
        let response = self
            .pool
            .request(self.request("GET", path, Bytes::new()))
            .await
            .ok()?;
        response.status().is_success().then(|| response.into_body())
    }

    /// Like [`Self::try_send`], but asynchronous and without a timeout, so that it can run on any runtime.
    pub fn exchange(
        &self,
        method: &str,
        path: &str,
        body: Bytes,
    ) -> impl Future<Output = Option<TestResponse>> + Send + use<> {
        let response = self.pool.request(self.request(method, path, body));
        async {
            let (parts, body) = response.await.ok()?.into_parts();
            let body = body.collect().await.ok()?.to_bytes();
            Some(TestResponse {
                status: parts.status,
                headers: parts.headers,
                body,
            })
        }
    }

    /// Sends a request. Returns `None` if there is no response.
    pub fn try_send(&self, method: &str, path: &str, body: impl Into<Bytes>) -> Option<TestResponse> {
        let exchange = self.exchange(method, path, body.into());
        let response = runtime().block_on(async {
            match self.timeout {
                Some(limit) => timeout(limit, exchange).await.ok()?,
                None => exchange.await,
            }
        })?;
        Some(self.hidden_error(path, &response).unwrap_or(response))
    }

    /// Sends a request, and panics if there is no response.
    pub fn send(&self, method: &str, path: &str, body: impl Into<Bytes>) -> TestResponse {
        self.try_send(method, path, body)
            .unwrap_or_else(|| panic!("no response to {method} {}{path}", self.base))
    }

    /// Sends a GET request.
    pub fn get(&self, path: &str) -> TestResponse {
        self.send("GET", path, Bytes::new())
    }

    /// Sends a POST request.
    pub fn post(&self, path: &str, body: impl Into<Bytes>) -> TestResponse {
        self.send("POST", path, body)
    }

    /// Sends a POST request with a JSON body.
    pub fn post_json(&self, path: &str, body: &Value) -> TestResponse {
        self.post(path, body.to_string())
    }
}
