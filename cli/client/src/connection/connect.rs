//! Chooses the gateway and connects to it, with the saved login if there is one.
//!
//! A saved login is sent only to the gateway that it was saved for. Downloads carry no credentials.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use api::{FunctionName, functions::openfaas::GatewayInfo, ids::DEFAULT_NAMESPACE, updates::Version};
use bytes::Bytes;
use clap::Args;
use http::{HeaderMap, Method, Response, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde::{Serialize, de::DeserializeOwned};

use super::{
    gateway::{self, GatewaySources},
    logins::{LoginFile, Logins},
};
use crate::{
    api_client::{ApiClient, ApiResponse, ClientError, RESPONSE_TIMEOUT, RequestBody, Trust},
    failure::Failure,
    output::{human, out::Out, table},
    suggest,
};

/// Timeout for resolving `bramble.local`.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of redirects in a download.
const MAX_REDIRECTS: usize = 5;

/// How long a download may take.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The routes that work however old the bramble is, because its owner needs them to save and update it.
const UPKEEP_PATHS: [&str; 3] = ["/api/v1/updates", "/api/v1/backup", "/api/v1/recover"];

/// Whether the warning about stale data was already shown.
static WARNED_STALE: AtomicBool = AtomicBool::new(false);

/// Selects a gateway.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Target {
    /// URL of any node in the bramble [default: OPENFAAS_URL, then the last login, bramble.local, this
    /// computer]
    #[arg(help_heading = "Gateway", short, long, value_name = "URL")]
    pub(crate) gateway: Option<String>,

    /// Accept any TLS certificate
    #[arg(help_heading = "Gateway", long)]
    pub(crate) tls_no_verify: bool,
}

impl Target {
    /// Returns the certificates to trust.
    pub(crate) fn trust(&self) -> Trust {
        if self.tls_no_verify {
            Trust::Any
        } else {
            Trust::System
        }
    }

    /// Returns the gateway's URL. `stack` is the gateway URL from the stack file, and `login` is the URL that the user
    /// last signed in to.
    pub(crate) async fn url(&self, stack: Option<&str>, login: Option<&str>) -> Result<String, Failure> {
        let sources = GatewaySources {
            flag: self.gateway.clone(),
            stack: stack.map(str::to_owned),
            environment: std::env::var("OPENFAAS_URL").ok(),
            login: login.map(str::to_owned),
        };
        match gateway::choose(&sources).map_err(Failure::usage)? {
            Some(url) => Ok(url),
            None => Ok(default_gateway().await.to_owned()),
        }
    }

    /// Connects to the gateway with its saved login.
    ///
    /// # Errors
    /// [`Failure`] if the URL or the login file is invalid.
    pub(crate) async fn connect(&self, stack: Option<&str>) -> Result<Api, Failure> {
        self.connect_with(&LoginFile::for_current_user().read()?, stack)
            .await
    }

    /// Like [`Self::connect`], with logins that were already read.
    pub(crate) async fn connect_with(&self, logins: &Logins, stack: Option<&str>) -> Result<Api, Failure> {
        let url = self.url(stack, logins.newest()).await?;
        self.connect_to(&url, logins.token(&url))
    }

    /// Connects to `url`. `token` is `user:password` in base64, or `None` for anonymous requests.
    ///
    /// # Errors
    /// [`Failure`] if TLS is needed and the system has no trusted certificates.
    pub(crate) fn connect_to(&self, url: &str, token: Option<&str>) -> Result<Api, Failure> {
        let client = ApiClient::with_token(url, token, self.trust())
            .map_err(|error| Failure::from_client_error(error, url, token.is_some()))?;
        Ok(Api {
            client,
            is_age_checked: Arc::default(),
        })
    }
}

/// Arguments of commands that list something.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Listing {
    #[command(flatten)]
    pub(crate) target: Target,

    /// Print the API response as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

impl Listing {
    /// Fetches and parses `path`. With `--json`, prints the response instead and returns `None`.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str, out: &Out) -> Result<Option<T>, Failure> {
        let api = self.target.connect(None).await?;
        if self.json {
            out.json(&api.get_response(path).await?.body)?;
            return Ok(None);
        }
        api.get(path).await.map(Some)
    }
}

/// Returns `bramble.local` if that name resolves, otherwise a gateway on this computer.
async fn default_gateway() -> &'static str {
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(("bramble.local", 80))).await;
    let resolves = found.is_ok_and(|found| found.is_ok_and(|mut addresses| addresses.next().is_some()));
    if resolves {
        gateway::BY_NAME
    } else {
        gateway::LOCAL
    }
}

/// A connection to a bramble's API.
#[derive(Clone, Debug)]
pub(crate) struct Api {
    client: ApiClient,
    is_age_checked: Arc<AtomicBool>,
}

impl Api {
    /// Returns the gateway's base URL.
    pub(crate) fn base(&self) -> &str {
        self.client.base()
    }

    /// Converts an HTTP client error to a command failure with a message and an exit code.
    pub(crate) fn failure(&self, error: ClientError) -> Failure {
        Failure::from_client_error(error, self.base(), self.client.has_credentials())
    }

    /// Fetches `path` and parses the response as JSON.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        let response = self.get_response(path).await?;
        let url = format!("{}{path}", self.base());
        response.json(&url).map_err(|error| self.failure(error))
    }

    /// Fetches `path` without parsing the response. Warns once if the data is stale.
    pub(crate) async fn get_response(&self, path: &str) -> Result<ApiResponse, Failure> {
        let response = self.client.get_response(path).await;
        let response = response.map_err(|error| self.failure(error))?;
        if let Some(seconds) = response.stale()
            && !WARNED_STALE.swap(true, Relaxed)
        {
            let age = human::duration(Duration::from_secs(seconds));
            let age_note = format!("This information is {age} old.");
            let message = match self.no_leader_reason().await {
                Some(reason) => format!("{reason} {age_note}"),
                None => age_note,
            };
            Out::detect().note(message);
        }
        Ok(response)
    }

    /// Returns the bramble's explanation of why it has no leader, or `None` if it has one.
    async fn no_leader_reason(&self) -> Option<String> {
        match self.client.get_response("/api/v1/leader").await {
            Err(ClientError::Refused { message, .. }) => Some(message),
            _ => None,
        }
    }

    /// Refuses to send a change to a bramble that is too old, because it would ignore the settings that it does not
    /// know, such as those that protect a function.
    async fn check_age(&self, path: &str) -> Result<(), Failure> {
        let is_upkeep = UPKEEP_PATHS.iter().any(|prefix| path.starts_with(prefix));
        if is_upkeep || !self.client.has_credentials() || self.is_age_checked.load(Relaxed) {
            return Ok(());
        }
        let response = match self.client.get_response("/system/info").await {
            Ok(response) => response,
            // A token may be limited to one task, and some requests need no login.
            Err(ClientError::Refused {
                status: StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN,
                ..
            }) => return Ok(()),
            Err(error) => return Err(self.failure(error)),
        };
        if let Ok(info) = serde_json::from_slice::<GatewayInfo>(&response.body)
            && info.provider.provider == "bramble"
            && Version::parse_or_zero(&info.version.release).is_too_old()
        {
            return Err(Failure::failed(format!(
                "{} runs Bramble {}, which is too old for this command. Save a backup and update it, as \
                 \"Upgrading\" in the manual describes.",
                self.base(),
                table::plain(&info.version.release)
            )));
        }
        self.is_age_checked.store(true, Relaxed);
        Ok(())
    }

    /// Sends JSON.
    pub(crate) async fn send_json(
        &self,
        method: Method,
        path: &str,
        value: &impl Serialize,
    ) -> Result<ApiResponse, Failure> {
        self.check_age(path).await?;
        let response = self.client.send_json(method, path, value).await;
        response.map_err(|error| self.failure(error))
    }

    /// Like [`Self::send_json_with_extra_time`], but if the bramble asks for confirmation, returns its prompt as the
    /// inner `Err`.
    pub(crate) async fn propose(
        &self,
        method: Method,
        path: &str,
        value: &impl Serialize,
        extra: Duration,
    ) -> Result<Result<ApiResponse, String>, Failure> {
        self.check_age(path).await?;
        match self
            .client
            .send_json_with_extra_time(method, path, value, extra)
            .await
        {
            Ok(response) => Ok(Ok(response)),
            Err(ClientError::Refused {
                status: StatusCode::PRECONDITION_REQUIRED,
                message,
                ..
            }) => Ok(Err(message)),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Sends JSON, with the response timeout extended by `extra`.
    pub(crate) async fn send_json_with_extra_time(
        &self,
        method: Method,
        path: &str,
        value: &impl Serialize,
        extra: Duration,
    ) -> Result<ApiResponse, Failure> {
        self.check_age(path).await?;
        let response = self
            .client
            .send_json_with_extra_time(method, path, value, extra)
            .await;
        response.map_err(|error| self.failure(error))
    }

    /// Sends `body` with the response timeout extended by `extra`, and returns the response, whatever its status.
    pub(crate) async fn send_bytes(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
        extra: Duration,
    ) -> Result<ApiResponse, Failure> {
        self.check_age(path).await?;
        let within = RESPONSE_TIMEOUT + extra;
        let response = self
            .client
            .send_with(method, path, HeaderMap::new(), body, within)
            .await;
        response.map_err(|error| self.failure(error))
    }

    /// Sends a request unchanged and returns the response, whatever its status. The caller reads the body.
    pub(crate) async fn open(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: RequestBody,
    ) -> Result<Response<Incoming>, Failure> {
        let opened = self.client.open(method, path, headers, body, None).await;
        opened.map_err(|error| self.failure(error))
    }

    /// Converts an unsuccessful response to a failure.
    pub(crate) async fn refusal(&self, response: Response<Incoming>) -> Failure {
        match self.client.read(response).await {
            Ok(response) => self.failure(response.refusal()),
            Err(error) => self.failure(error),
        }
    }

    /// Returns the body of a successful response, and a failure for any other.
    pub(crate) async fn content(&self, response: Response<Incoming>) -> Result<Bytes, Failure> {
        if !response.status().is_success() {
            return Err(self.refusal(response).await);
        }
        let content = response.into_body().collect().await;
        Ok(content
            .map_err(|error| Failure::failed(error.to_string()))?
            .to_bytes())
    }

    /// If `failure` means that the function `name` does not exist, adds a similar function name as a suggestion.
    pub(crate) async fn with_suggestion(&self, failure: Failure, name: &FunctionName) -> Failure {
        if failure.exit != crate::failure::Exit::NotFound {
            return failure;
        }
        let path = format!("/system/functions?namespace={}", name.namespace());
        let functions = self
            .get::<Vec<api::functions::openfaas::FunctionStatus>>(&path)
            .await;
        let names: Vec<String> = functions
            .unwrap_or_default()
            .into_iter()
            .map(|f| f.name)
            .collect();
        let base = format!(
            "Function {} was not found at {}.",
            display_name(name),
            self.base()
        );
        Failure::not_found(match suggest::nearest(name.name(), &names) {
            Some(near) => format!("{base} Did you mean {near}?"),
            None => format!("{base} Run `bramble functions` to list all functions."),
        })
    }
}

/// Selects a function and a gateway.
#[derive(Args, Clone, Debug)]
pub(crate) struct Named {
    /// Name of the function: NAME or NAME.NAMESPACE
    pub(crate) name: String,

    #[command(flatten)]
    pub(crate) target: Target,

    /// Namespace of the function
    #[arg(short, long)]
    pub(crate) namespace: Option<String>,
}

impl Named {
    /// Returns the function's full name.
    ///
    /// # Errors
    /// A usage error if the name is invalid.
    pub(crate) fn parse(&self) -> Result<FunctionName, Failure> {
        function(&self.name, self.namespace.as_deref())
    }
}

/// Parses `NAME` or `NAME.NAMESPACE`, together with `--namespace`.
///
/// # Errors
/// A usage error if the name is invalid.
pub(crate) fn function(name: &str, namespace: Option<&str>) -> Result<FunctionName, Failure> {
    let parsed = match namespace {
        Some(namespace) => FunctionName::new(name, namespace),
        None => name.parse(),
    };
    parsed.map_err(|error| Failure::usage(format!("invalid function name: {error}")))
}

/// Formats a function's name, omitting the default namespace.
pub(crate) fn display_name(name: &FunctionName) -> String {
    name.short()
}

/// Like [`display_name`], for a separate name and namespace.
pub(crate) fn format_name(name: &str, namespace: &str) -> String {
    if namespace.is_empty() || namespace == DEFAULT_NAMESPACE {
        name.to_owned()
    } else {
        format!("{name}.{namespace}")
    }
}

/// Fetches `url`, which may be on any host, without sending credentials.
///
/// # Errors
/// A [`Failure`] whose message includes the URL.
pub(crate) async fn download(url: &str) -> Result<Bytes, Failure> {
    let mut url = url.to_owned();
    for _ in 0..MAX_REDIRECTS {
        let failure = |error| Failure::from_client_error(error, &url, false);
        let (base, path) = split(&url)?;
        let client = ApiClient::anonymous(base).map_err(failure)?;
        let response = client
            .send_with(
                Method::GET,
                path,
                HeaderMap::new(),
                Bytes::new(),
                DOWNLOAD_TIMEOUT,
            )
            .await
            .map_err(failure)?;
        if response.status.is_success() {
            return Ok(response.body);
        }
        let location = response
            .headers
            .get(header::LOCATION)
            .and_then(|value| value.to_str().ok());
        url = match location {
            Some(next) if response.status.is_redirection() && next.starts_with("http") => next.to_owned(),
            Some(next) if response.status.is_redirection() && next.starts_with('/') => {
                format!("{base}{next}")
            }
            _ if response.status == StatusCode::NOT_FOUND => {
                return Err(Failure::not_found(format!("{url} was not found")));
            }
            _ => return Err(Failure::failed(format!("{url} returned {}", response.status))),
        };
    }
    Err(Failure::failed(format!(
        "too many redirects; the last one was to {url}"
    )))
}

/// Splits a URL into its origin and its path.
fn split(url: &str) -> Result<(&str, &str), Failure> {
    let host_start = url.find("://").map_or(0, |at| at + 3);
    let url = url.split('#').next().unwrap_or(url);
    match url[host_start..].find('/') {
        Some(slash) => Ok(url.split_at(host_start + slash)),
        None if host_start > 0 => Ok((url, "/")),
        None => Err(Failure::usage(format!(
            "{url} is not a valid URL: it must start with http:// or https://"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use api::release::OLDEST_PEER;
    use serde_json::json;
    use tokio::{
        io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
        net::TcpListener,
    };

    use super::*;

    /// Connects to a server that responds to everything with the information of a bramble that runs `version`.
    async fn bramble_with(version: &str) -> Api {
        let version = json!({"commit_message": "", "sha": "", "release": version});
        let provider = json!({"provider": "bramble", "orchestration": "docker", "version": version});
        let info = json!({"provider": provider, "version": version, "arch": "arm64"}).to_string();
        let length = info.len();
        let response =
            format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{info}");
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let (reader, mut writer) = stream.split();
                let mut lines = BufReader::new(reader).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    if line.is_empty() {
                        writer.write_all(response.as_bytes()).await.unwrap();
                    }
                }
            }
        });
        Target::default().connect_to(&url, Some("YTpi")).unwrap()
    }

    #[tokio::test]
    async fn bramble_that_is_too_old_can_only_be_read_saved_and_updated() {
        let (api, path) = (bramble_with("0.0.1").await, "/system/functions");
        let failures = [
            api.send_json(Method::PUT, path, &()).await.err(),
            api.send_json_with_extra_time(Method::PUT, path, &(), Duration::ZERO)
                .await
                .err(),
            api.propose(Method::PUT, path, &(), Duration::ZERO).await.err(),
        ];
        for failure in failures {
            assert!(failure.unwrap().message.contains("0.0.1, which is too old"));
        }
        api.get_response(path).await.unwrap();
        for path in ["/api/v1/updates/address", "/api/v1/backup/settings"] {
            api.send_json(Method::PUT, path, &()).await.unwrap();
        }

        let api = bramble_with(&OLDEST_PEER.to_string()).await;
        api.send_json(Method::PUT, path, &()).await.unwrap();
    }

    #[test]
    fn function_names_parse_with_or_without_a_namespace() {
        let rows = [
            ("env", None, "env", "env.openfaas-fn"),
            ("env.lab", None, "env.lab", "env.lab"),
            ("env", Some("lab"), "env.lab", "env.lab"),
            ("env.openfaas-fn", None, "env", "env.openfaas-fn"),
        ];
        for (name, namespace, short, long) in rows {
            let function = function(name, namespace).unwrap();
            assert_eq!(
                (display_name(&function).as_str(), function.to_string().as_str()),
                (short, long)
            );
        }
        assert!(
            function("Not A Name", None)
                .unwrap_err()
                .message
                .contains("invalid function name")
        );
    }

    #[test]
    fn url_is_split_into_origin_and_path() {
        assert_eq!(
            split("https://x.example/a/b?c").unwrap(),
            ("https://x.example", "/a/b?c")
        );
        assert_eq!(split("http://x:80").unwrap(), ("http://x:80", "/"));
        assert_eq!(split("http://x/y#z").unwrap(), ("http://x", "/y"));
        assert!(split("x/y").is_ok_and(|(base, _)| base == "x"));
    }
}
