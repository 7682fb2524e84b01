//! Resolves image names at registries (OCI distribution, version 2). A look-up takes a few small requests.
//!
//! Docker Hub counts every GET of a manifest towards its low pull limit, but not HEAD. If the bramble already knows images from
//! registries, a name is therefore tried with HEAD first. For a manifest list, only the list is fetched.
//!
//! ```text
//!   manifest    parses manifests, lists of them and image configurations (pure)
//!   challenge   parses authentication challenges (pure)
//!   redirect    where redirects and passwords may go (pure)
//!   error       why a look-up failed, in words for users (pure)
//! ```
//!
//! The controller decides when to look up a name. Docker pulls the images, and the agent downloads only the layers that
//! Docker skips. After a failed pull, it also [checks for a blocked host](check_download).

mod challenge;
mod error;
mod manifest;
mod redirect;
#[cfg(test)]
mod tests;

use std::{collections::HashMap, sync::Arc, time::Duration};

use api::{
    Message, Timestamp,
    functions::images::{ImageFacts, ImageSource, ImageVariant, Reference, RegistryCredentials},
    message,
    text::hex,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{HeaderMap, Method, Response, StatusCode, header};
use hyper::body::{Body as _, Incoming};
use sha2::{Digest, Sha256};
use tokio::time::timeout;
use transport::read_body;
use url::{Origin, Url};

use challenge::Challenge;
pub use error::RegistryError;
use manifest::{Entry, Manifest};

use crate::{open, retry_after};

/// Time limit for a whole look-up. Even a slow school connection handles a few small requests in a fraction of this.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The size limit for a response other than a layer. Manifests and image configurations are only a few kilobytes.
const MAX_BYTES: usize = 4 << 20;

/// The maximum number of redirects. Registries redirect blob requests to a file store.
const MAX_REDIRECTS: usize = 4;

/// Supported manifest formats.
const ACCEPTED: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";

/// The header with the digest of the manifest in the response.
const DIGEST: &str = "docker-content-digest";

/// Docker Hub's name in image references, and its actual host.
const DOCKER_HUB: (&str, &str) = ("docker.io", "registry-1.docker.io");

/// The state of one look-up at a registry.
struct Lookup<'a> {
    reference: &'a Reference,
    credentials: Option<&'a RegistryCredentials>,
    /// The `Authorization` header for each origin (scheme, host and port) that has required one.
    authorizations: HashMap<Origin, String>,
    /// The host of the latest request, unless that was the registry itself.
    other_host: Option<String>,
}

/// Resolves `reference` at its registry. `known` holds the results of earlier look-ups.
///
/// # Errors
/// [`RegistryError`], with a message for users.
pub async fn look_up(
    reference: &Reference,
    known: &[Arc<ImageFacts>],
    credentials: Option<&RegistryCredentials>,
    now: Timestamp,
) -> Result<ImageFacts, RegistryError> {
    let mut lookup = Lookup::new(reference, credentials);
    let found = timeout(LOOKUP_TIMEOUT, lookup.look_up(known, now)).await;
    found.map_err(|_| lookup.timed_out())?
}

/// Starts to download a layer from the repository of `reference`. Returns its size, and its unverified content.
///
/// # Errors
/// [`RegistryError`], with a message for users.
pub async fn open_layer(
    reference: &Reference,
    digest: &str,
    credentials: Option<&RegistryCredentials>,
) -> Result<(u64, Incoming), RegistryError> {
    let mut lookup = Lookup::new(reference, credentials);
    let response = timeout(LOOKUP_TIMEOUT, lookup.open_blob(digest)).await;
    let layer = response.map_err(|_| lookup.timed_out())??.into_body();
    let size = layer.size_hint().exact().ok_or_else(|| {
        lookup.invalid_response(message!(
            "images.registry-layer-without-size",
            "it does not specify a layer's size"
        ))
    })?;
    Ok((size, layer))
}

/// Requests one layer of the image `reference`, without downloading it. Docker's errors do not say which host failed.
///
/// # Errors
/// [`RegistryError`], with a message for users.
pub async fn check_download(
    reference: &Reference,
    credentials: Option<&RegistryCredentials>,
) -> Result<(), RegistryError> {
    let mut lookup = Lookup::new(reference, credentials);
    let checked = timeout(LOOKUP_TIMEOUT, lookup.check_download()).await;
    checked.map_err(|_| lookup.timed_out())?
}

impl<'a> Lookup<'a> {
    fn new(reference: &'a Reference, credentials: Option<&'a RegistryCredentials>) -> Self {
        Self {
            reference,
            credentials,
            authorizations: HashMap::new(),
            other_host: None,
        }
    }

    async fn look_up(
        &mut self,
        known: &[Arc<ImageFacts>],
        now: Timestamp,
    ) -> Result<ImageFacts, RegistryError> {
        let tag_or_digest = self.reference.digest().unwrap_or(self.reference.tag());
        let path = self.manifest_path(tag_or_digest);
        if !known.is_empty()
            && let Some(digest) = self.digest(&path).await?
            && let Some(cached) = known.iter().find(|facts| facts.digest == digest)
        {
            return Ok(ImageFacts {
                resolved_at: now,
                ..cached.as_ref().clone()
            });
        }
        let response = self.request(&Method::GET, &path).await?;
        let manifest = self.read(response).await?;
        let digest = sha256(&manifest);
        if tag_or_digest.starts_with("sha256:") && tag_or_digest != digest {
            return Err(self.invalid_response(message!(
                "images.registry-digest-mismatch",
                "the image does not match the requested digest"
            )));
        }
        let variants = match Manifest::parse(&manifest).map_err(|reason| self.invalid_response(reason))? {
            Manifest::Image {
                config, size_bytes, ..
            } => {
                let bytes = self.blob(&config).await?;
                let platform =
                    manifest::platform_of(&bytes).map_err(|reason| self.invalid_response(reason))?;
                let variant = ImageVariant {
                    ids: [config, digest.clone()].into(),
                    size_bytes,
                    ..ImageVariant::default()
                };
                [(platform, variant)].into()
            }
            Manifest::List(entries) => {
                let variant = |entry: Entry| {
                    let variant = ImageVariant {
                        ids: [entry.digest].into(),
                        ..ImageVariant::default()
                    };
                    (entry.platform, variant)
                };
                // Reverse the entries so that the first one wins if several have the same platform, as it does in
                // container engines.
                entries.into_iter().rev().map(variant).collect()
            }
        };
        Ok(ImageFacts {
            digest,
            source: ImageSource::Registry,
            variants,
            resolved_at: now,
            problem: None,
        })
    }

    async fn check_download(&mut self) -> Result<(), RegistryError> {
        let tag_or_digest = self.reference.digest().unwrap_or(self.reference.tag());
        let mut manifest = self.manifest(tag_or_digest).await?;
        // Any platform will do, because a registry keeps all layers in the same place.
        if let Manifest::List(entries) = &manifest
            && let Some(entry) = entries.first()
        {
            manifest = self.manifest(&entry.digest).await?;
        }
        if let Manifest::Image {
            largest_layer: Some(layer),
            ..
        } = manifest
            && has_type(self.open_blob(&layer).await?.headers(), "html")
        {
            return Err(self.invalid_response(message!(
                "images.registry-web-page",
                "it sent a web page instead of a layer"
            )));
        }
        Ok(())
    }

    fn manifest_path(&self, tag_or_digest: &str) -> String {
        format!("/v2/{}/manifests/{tag_or_digest}", self.reference.repository())
    }

    async fn manifest(&mut self, tag_or_digest: &str) -> Result<Manifest, RegistryError> {
        let path = self.manifest_path(tag_or_digest);
        let response = self.request(&Method::GET, &path).await?;
        Manifest::parse(&self.read(response).await?).map_err(|reason| self.invalid_response(reason))
    }

    /// Returns the digest of the manifest at `path`, or `None` if the registry does not report it for a HEAD request.
    async fn digest(&mut self, path: &str) -> Result<Option<String>, RegistryError> {
        match self.request(&Method::HEAD, path).await {
            Ok(response) => {
                let digest = response
                    .headers()
                    .get(DIGEST)
                    .and_then(|value| value.to_str().ok());
                Ok(digest.map(str::to_owned))
            }
            Err(RegistryError::InvalidResponse { .. } | RegistryError::OtherHost { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn open_blob(&mut self, digest: &str) -> Result<Response<Incoming>, RegistryError> {
        let path = format!("/v2/{}/blobs/{digest}", self.reference.repository());
        self.request(&Method::GET, &path).await
    }

    async fn blob(&mut self, digest: &str) -> Result<Bytes, RegistryError> {
        let response = self.open_blob(digest).await?;
        let bytes = self.read(response).await?;
        if sha256(&bytes) != digest {
            return Err(self.invalid_response(message!(
                "images.registry-config-damaged",
                "the image's configuration is damaged"
            )));
        }
        Ok(bytes)
    }

    /// Requests `path`, follows redirects, and authenticates to each server that requires it. The user's credentials
    /// are used only if the registry itself asks for them. Other servers are accessed anonymously.
    async fn request(&mut self, method: &Method, path: &str) -> Result<Response<Incoming>, RegistryError> {
        let mut url = self.url(path)?;
        let registry_origin = url.origin();
        let mut redirects = 0;
        let mut challenged = false;
        loop {
            let origin = url.origin();
            let authorization = self.authorizations.get(&origin).cloned();
            let response = self
                .fetch(method, &url, ACCEPTED, authorization.as_deref())
                .await?;
            let refusal = match response.status() {
                StatusCode::OK => return Ok(response),
                StatusCode::UNAUTHORIZED if !challenged => {
                    challenged = true;
                    let credentials = self.credentials.filter(|_| origin == registry_origin);
                    match self.authorize(&url, response.headers(), credentials).await {
                        Ok(authorization) => {
                            self.authorizations.insert(origin, authorization);
                            continue;
                        }
                        Err(error) => error,
                    }
                }
                status if status.is_redirection() && redirects < MAX_REDIRECTS => {
                    redirects += 1;
                    challenged = false;
                    url = self.redirect_target(&url, response.headers())?;
                    continue;
                }
                status => self.status_error(status, response.headers()),
            };
            return Err(match refusal {
                RegistryError::Denied { .. } if origin != registry_origin => RegistryError::Denied {
                    registry: host_of(&url),
                    with_credentials: false,
                },
                refusal => refusal,
            });
        }
    }

    fn url(&self, path: &str) -> Result<Url, RegistryError> {
        let registry = match self.reference.registry() {
            hub if hub == DOCKER_HUB.0 => DOCKER_HUB.1,
            other => other,
        };
        let scheme = if self.reference.is_on_loopback() {
            "http"
        } else {
            "https"
        };
        format!("{scheme}://{registry}{path}").parse().map_err(|_| {
            self.invalid_response(message!(
                "images.registry-address-invalid",
                "`{registry}` is not a valid address",
                registry
            ))
        })
    }

    fn redirect_target(&self, from: &Url, headers: &HeaderMap) -> Result<Url, RegistryError> {
        let location = headers.get(header::LOCATION);
        location
            .and_then(|location| redirect::target(from, location.to_str().ok()?))
            .ok_or_else(|| {
                self.invalid_response(message!(
                    "images.registry-redirect-refused",
                    "it redirects to an address that is not allowed"
                ))
            })
    }

    /// Returns a Bearer or Basic `Authorization` header value for `url`. `headers` are the response headers that
    /// contain the server's authentication challenge.
    async fn authorize(
        &mut self,
        url: &Url,
        headers: &HeaderMap,
        credentials: Option<&RegistryCredentials>,
    ) -> Result<String, RegistryError> {
        let denied = || self.status_error(StatusCode::UNAUTHORIZED, headers);
        let basic = credentials.map(|credentials| {
            let text = format!("{}:{}", credentials.username, credentials.password);
            format!("Basic {}", STANDARD.encode(text))
        });
        let challenges = headers
            .get_all(header::WWW_AUTHENTICATE)
            .iter()
            .filter_map(|value| value.to_str().ok());
        let challenge = challenges
            .filter_map(Challenge::parse)
            .next()
            .ok_or_else(denied)?;
        let Challenge::Bearer { realm, query } = challenge else {
            return basic.ok_or_else(denied);
        };
        let repository = challenge::repository(url.path()).unwrap_or(self.reference.repository());
        let realm = challenge::token_address(&realm, &query, repository).ok_or_else(|| {
            self.invalid_response(message!(
                "images.registry-token-address-invalid",
                "it does not specify a valid address for tokens"
            ))
        })?;
        if !redirect::is_allowed(url, &realm) || basic.is_some() && !redirect::is_confidential(&realm) {
            return Err(self.invalid_response(message!(
                "images.registry-unencrypted",
                "it asks for credentials over an unencrypted connection"
            )));
        }
        Ok(format!("Bearer {}", self.token(realm, basic.as_deref()).await?))
    }

    /// Requests a token from `url`. The credentials in `basic` are not sent after a redirect to another server.
    async fn token(&mut self, mut url: Url, basic: Option<&str>) -> Result<String, RegistryError> {
        let realm = url.origin();
        let mut redirects = 0;
        loop {
            let basic = basic.filter(|_| url.origin() == realm);
            let response = self.fetch(&Method::GET, &url, "*/*", basic).await?;
            match response.status() {
                StatusCode::OK => {
                    return challenge::token(&self.read(response).await?).ok_or_else(|| {
                        self.invalid_response(message!(
                            "images.registry-token-invalid",
                            "its token is not valid"
                        ))
                    });
                }
                status if status.is_redirection() && redirects < MAX_REDIRECTS => {
                    redirects += 1;
                    url = self.redirect_target(&url, response.headers())?;
                }
                status => return Err(self.status_error(status, response.headers())),
            }
        }
    }

    async fn fetch(
        &mut self,
        method: &Method,
        url: &Url,
        accept: &'static str,
        authorization: Option<&str>,
    ) -> Result<Response<Incoming>, RegistryError> {
        let uri = url.as_str().parse();
        let uri = uri.map_err(|_| {
            self.invalid_response(message!(
                "images.registry-redirect-refused",
                "it redirects to an address that is not allowed"
            ))
        })?;
        let mut headers = HeaderMap::new();
        headers.insert(header::ACCEPT, header::HeaderValue::from_static(accept));
        if let Some(mut value) = authorization.and_then(|text| header::HeaderValue::from_str(text).ok()) {
            value.set_sensitive(true);
            headers.insert(header::AUTHORIZATION, value);
        }
        self.other_host = (url.origin() != self.url("/")?.origin()).then(|| host_of(url));
        let response = open(method, &uri, headers, Bytes::new()).await;
        response.map_err(|reason| self.unreachable(reason))
    }

    async fn read(&self, response: Response<Incoming>) -> Result<Bytes, RegistryError> {
        read_body(response.into_body(), MAX_BYTES).await.map_err(|error| {
            if error.is::<http_body_util::LengthLimitError>() {
                self.invalid_response(message!(
                    "images.registry-response-too-large",
                    "the response is too large for a manifest"
                ))
            } else {
                self.unreachable(error.to_string().into())
            }
        })
    }

    fn timed_out(&self) -> RegistryError {
        self.unreachable(message!(
            "images.registry-timeout",
            "no response within {seconds} s",
            seconds = LOOKUP_TIMEOUT.as_secs()
        ))
    }

    fn registry(&self) -> String {
        match self.reference.registry() {
            hub if hub == DOCKER_HUB.0 => "Docker Hub".to_owned(),
            other => other.to_owned(),
        }
    }

    fn unreachable(&self, reason: Message) -> RegistryError {
        let registry = self.registry();
        match self.other_host.clone() {
            Some(host) => RegistryError::OtherHost {
                registry,
                host,
                reason,
            },
            None => RegistryError::Unreachable { registry, reason },
        }
    }

    fn invalid_response(&self, what: Message) -> RegistryError {
        if self.other_host.is_some() {
            return self.unreachable(what);
        }
        RegistryError::InvalidResponse {
            registry: self.registry(),
            what,
        }
    }

    fn status_error(&self, status: StatusCode, headers: &HeaderMap) -> RegistryError {
        let registry = self.registry();
        // Registries and their token services refuse in JSON. A file store has no reason to refuse a redirected request.
        let is_filtered =
            has_type(headers, "html") || self.other_host.is_some() && !has_type(headers, "json");
        match status {
            StatusCode::FORBIDDEN if is_filtered => self.unreachable(message!(
                "images.registry-filtered",
                "status 403, probably from a filter on this network"
            )),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => RegistryError::Denied {
                registry,
                with_credentials: self.credentials.is_some(),
            },
            StatusCode::NOT_FOUND => RegistryError::NotFound { registry },
            StatusCode::TOO_MANY_REQUESTS => RegistryError::RateLimited {
                registry,
                pause: retry_after(headers),
            },
            status => self.invalid_response(message!("images.registry-status", "status {status}", status)),
        }
    }
}

/// Returns the host and port of `url`, without the path and query, which can contain a signature.
fn host_of(url: &Url) -> String {
    url[url::Position::BeforeHost..url::Position::AfterPort].to_owned()
}

/// Whether a response's content type contains `word`.
fn has_type(headers: &HeaderMap, word: &str) -> bool {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|kind| kind.to_str().ok());
    kind.is_some_and(|kind| kind.contains(word))
}

fn sha256(bytes: &[u8]) -> String {
    format!("sha256:{}", hex(&Sha256::digest(bytes)))
}
