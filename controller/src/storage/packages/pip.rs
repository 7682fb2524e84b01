//! Runs pip through `resolve.py`, and downloads the pages and wheels that the script asks for.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    process::Stdio,
    sync::Arc,
};

use api::{
    Message, message,
    packages::{MAX_WHEEL_BYTES, PythonFacts, Requirements, WheelsByTarget},
};
use cluster::packages::Wheel;
use http::StatusCode;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use rustix::process::{Pid, Signal, kill_process_group};
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempPath;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use url::Url;

use super::index::{self, Indexes};
use crate::{
    http::ApiError,
    storage::store::{self, Store},
};

/// The maximum size of a package's page in an index.
const MAX_PAGE_BYTES: u64 = 32 << 20;

/// The maximum size of a wheel's metadata that is downloaded separately.
const MAX_METADATA_BYTES: u64 = 1 << 20;

/// The maximum number of pages and wheels that one run may ask for.
const MAX_SCRIPT_REQUESTS: usize = 1000;

/// A request or result from the script, sent as one line of JSON.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum ScriptMessage {
    Page(String),
    Metadata(String),
    Wheel {
        url: String,
        file: String,
        sha256: Option<String>,
    },
    Done(WheelsByTarget),
    Failed {
        kind: String,
        detail: String,
        target: String,
    },
}

/// Kills the script and its pip child processes when dropped.
struct ProcessGroupGuard(Option<Pid>);

impl Drop for ProcessGroupGuard {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// One run of the script.
pub(super) struct Run<'a> {
    store: &'a Store,
    indexes: Indexes,
    namespace: &'a str,
    /// The number of bytes that this run may download.
    budget: u64,
    /// The error for exceeding the budget.
    over_budget: Message,
    /// The bytes downloaded so far.
    pub(super) downloaded: u64,
    /// The wheels in the state and the wheels downloaded by this run, by SHA-256.
    pub(super) wheels: BTreeMap<String, Arc<Wheel>>,
    pages: Vec<TempPath>,
    /// The servers that failed and are skipped for the rest of the run. Their errors are reported only if the remaining
    /// sources cannot satisfy the requirements.
    failed: BTreeMap<String, Message>,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        store: &'a Store,
        indexes: Indexes,
        namespace: &'a str,
        budget: u64,
        over_budget: Message,
        wheels: BTreeMap<String, Arc<Wheel>>,
    ) -> Self {
        Self {
            store,
            indexes,
            namespace,
            budget,
            over_budget,
            downloaded: 0,
            wheels,
            pages: Vec::new(),
            failed: BTreeMap::new(),
        }
    }

    /// Resolves and stores the wheels for each of `targets`, preferring the versions of the `locked` wheels.
    pub(super) async fn resolve(
        &mut self,
        requirements: &Requirements,
        targets: &BTreeMap<String, PythonFacts>,
        locked: &BTreeSet<String>,
    ) -> Result<WheelsByTarget, ApiError> {
        let stored = self.wheels.iter().filter(|(sha256, _)| self.store.has(sha256));
        let stored: Vec<Value> = stored
            .map(|(sha256, wheel)| self.wheel_json(sha256, &wheel.file))
            .collect();
        let locked = locked.iter().filter_map(|sha256| self.wheels.get(sha256));
        let locked: Vec<&str> = locked.map(|wheel| wheel.file.as_str()).collect();
        let mut reply = json!({"requirements": requirements.lines(), "targets": targets, "stored": stored, "locked": locked});

        let folder = self.store.temporary_folder()?;
        let mut command = store::python(include_str!("resolve.py"));
        command.current_dir(&folder).process_group(0);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.map_err(|_| store::no_pip())?;
        let _group = ProcessGroupGuard(child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));
        let mut input = child.stdin.take().expect("the input is piped");
        let mut output = BufReader::new(child.stdout.take().expect("the output is piped")).lines();
        for _ in 0..MAX_SCRIPT_REQUESTS {
            _ = input.write_all(format!("{reply}\n").as_bytes()).await;
            let line = output.next_line().await.ok().flatten().unwrap_or_default();
            reply = match serde_json::from_str(&line) {
                Ok(ScriptMessage::Page(package)) => self.pages(&package).await?,
                Ok(ScriptMessage::Metadata(url)) => self.metadata(&url).await?.into(),
                Ok(ScriptMessage::Wheel { url, file, sha256 }) => self.wheel(&url, &file, sha256).await?,
                Ok(ScriptMessage::Done(wheels)) => return Ok(wheels),
                Ok(ScriptMessage::Failed { kind, detail, .. }) if kind == "damaged" => {
                    // Once the damage is known, the next run no longer offers this copy.
                    self.store.examine(&detail, None).await;
                    return Err(ApiError::unavailable(message!(
                        "packages.stored-wheel-damaged",
                        "the stored wheel {file} is damaged; try again, and if that does not replace it, ask an admin to upload it",
                        file = self
                            .wheels
                            .get(&detail)
                            .map_or(&detail, |wheel| &wheel.file)
                            .clone()
                    )));
                }
                Ok(ScriptMessage::Failed { kind, detail, target }) => {
                    let python = targets.get(&target).cloned().unwrap_or_default();
                    return Err(self.explain(&kind, &detail, &python));
                }
                Err(_) => return Err(self.explain("other", "", &PythonFacts::default())),
            };
        }
        Err(too_complex())
    }

    fn wheel_json(&self, sha256: &str, file: &str) -> Value {
        json!({"file": file, "sha256": sha256, "path": self.store.path(sha256).to_string_lossy()})
    }

    /// Downloads the page of `package` from each index that has one.
    async fn pages(&mut self, package: &str) -> Result<Value, ApiError> {
        // The script has finished reading the previous pages.
        self.pages.clear();
        let mut found = Vec::new();
        for url in self.indexes.pages(package) {
            let server = index::server(&url);
            if self.failed.contains_key(&server) {
                continue;
            }
            let (url, body) = match self.indexes.get(url).await {
                Ok(Some(page)) => page,
                Ok(None) => continue,
                Err(reason) => {
                    self.failed.insert(server, reason);
                    continue;
                }
            };
            let page = self.download(&url, body, MAX_PAGE_BYTES).await?;
            let page = page.ok_or_else(|| bad_gateway(index::bad_link(&url)))?.path;
            found.push(json!({"url": url.as_str(), "path": page.to_string_lossy()}));
            self.pages.push(page);
        }
        Ok(found.into())
    }

    /// Downloads a wheel's metadata. Returns `None` if the index does not deliver it.
    async fn metadata(&mut self, url: &str) -> Result<Option<String>, ApiError> {
        let Ok(url) = Url::parse(url) else {
            return Ok(None);
        };
        let Ok(Some((url, body))) = self.indexes.get(url).await else {
            return Ok(None);
        };
        let file = self.download(&url, body, MAX_METADATA_BYTES).await?;
        let bytes = file.and_then(|file| fs::read(&file.path).ok());
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Downloads, checks and stores a wheel. `expected` is its SHA-256 according to the index.
    async fn wheel(&mut self, url: &str, file: &str, expected: Option<String>) -> Result<Value, ApiError> {
        // A lost wheel must have the same hash when it is downloaded again.
        let known = self.wheels.iter().find(|(_, wheel)| wheel.file == file);
        let expected = known.map(|(sha256, _)| sha256.clone()).or(expected);
        let (sha256, bytes, unpacked_bytes) = match expected.clone().filter(|sha256| self.store.has(sha256)) {
            // An earlier run has already downloaded this wheel.
            Some(sha256) => {
                let path = self.store.path(&sha256);
                let bytes = path.metadata().map_err(store::unwritable)?.len();
                (sha256, bytes, store::check(&path, file).await?)
            }
            None => {
                let missing = || {
                    bad_gateway(message!(
                        "packages.wheel-not-served",
                        "the package index lists {file} but does not have it; ask an admin to upload it",
                        file
                    ))
                };
                let url = Url::parse(url).map_err(|_| missing())?;
                let (url, body) = self
                    .indexes
                    .get(url)
                    .await
                    .map_err(bad_gateway)?
                    .ok_or_else(missing)?;
                let incoming = self.download(&url, body, MAX_WHEEL_BYTES).await?;
                let incoming = incoming.ok_or_else(|| ApiError::bad_request(store::too_large(file)))?;
                let (sha256, bytes) = (incoming.sha256(), incoming.bytes);
                if expected.is_some_and(|expected| expected != sha256) {
                    return Err(bad_gateway(message!(
                        "packages.hash-mismatch",
                        "the download of {file} does not match its SHA-256; try again, or ask an admin to check the index",
                        file
                    )));
                }
                let unpacked_bytes = store::check(&incoming.path, file).await?;
                self.store.persist(incoming).await?;
                (sha256, bytes, unpacked_bytes)
            }
        };
        let wheel = Wheel {
            file: file.to_owned(),
            bytes,
            unpacked_bytes,
            downloaded_for: Some(self.namespace.to_owned()),
        };
        self.wheels.entry(sha256.clone()).or_insert(Arc::new(wheel));
        Ok(self.wheel_json(&sha256, file))
    }

    /// Downloads `body` and charges it to this run's download budget. Returns `None` if the body is larger than
    /// `limit`.
    async fn download(
        &mut self,
        url: &Url,
        body: hyper::body::Incoming,
        limit: u64,
    ) -> Result<Option<store::Incoming>, ApiError> {
        let remaining = self.budget.saturating_sub(self.downloaded);
        let over_budget = ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, self.over_budget.clone());
        // Reject an oversized download before it uses any of the budget.
        match body.size_hint().lower() {
            announced if announced > limit => return Ok(None),
            announced if announced > remaining => return Err(over_budget),
            _ => {}
        }
        let mut incoming = self.store.begin().await?;
        // Charge the budget in advance, in case the run is cancelled.
        self.downloaded += limit.min(remaining);
        let fits = incoming
            .add_all(body.into_data_stream(), limit.min(remaining))
            .await;
        self.downloaded -= limit.min(remaining) - incoming.bytes;
        match fits.map_err(ApiError::into_parts) {
            Ok(true) => Ok(Some(incoming)),
            Ok(false) if limit <= remaining => Ok(None),
            Ok(false) => Err(over_budget),
            Err((StatusCode::BAD_GATEWAY, _)) => {
                let reason = message!("packages.index-interrupted", "the download was interrupted");
                Err(bad_gateway(index::unreachable(url, reason)))
            }
            Err((status, reason)) => Err(ApiError::with_status(status, reason)),
        }
    }

    /// Returns the error for a failure that the script reported.
    fn explain(&self, kind: &str, detail: &str, python: &PythonFacts) -> ApiError {
        if let (Some(reason), "unknown" | "no_wheel" | "conflict") = (self.failed.values().next(), kind) {
            return bad_gateway(match kind {
                "conflict" => reason.clone(),
                _ => message!(
                    "packages.not-stored",
                    "no suitable wheel of {package} is stored, and {reason}",
                    package = detail,
                    reason = reason.clone()
                ),
            });
        }
        ApiError::bad_request(match kind {
            "no_pip" => return store::no_pip(),
            "invalid" => message!(
                "packages.marker-invalid",
                "requirements.txt contains an invalid version or condition in `{requirement}`; correct that line",
                requirement = detail
            ),
            "standard" => message!(
                "packages.standard-module",
                "{package} is part of Python; remove it from requirements.txt",
                package = detail
            ),
            "needs_display" => message!(
                "packages.needs-display",
                "{package} needs a desktop's libraries; use {package}-headless in requirements.txt instead",
                package = detail
            ),
            "unknown" if self.indexes.is_empty() => message!(
                "packages.not-uploaded",
                "no wheel of {package} is stored, and downloads are turned off; ask an admin to upload one",
                package = detail
            ),
            "unknown" => message!(
                "packages.unknown-package",
                "the package {package} was not found; check its spelling, or ask an admin to upload its wheel",
                package = detail
            ),
            "no_wheel" => message!(
                "packages.no-wheel",
                "there is no wheel of {package} for {python}; choose another version, or ask an admin to upload one",
                package = detail,
                python = python.clone()
            ),
            "url" => message!(
                "packages.depends-on-url",
                "{file} depends on a URL, which is not supported; choose another version or build an image",
                file = detail
            ),
            "conflict" => message!(
                "packages.conflict",
                "the requirements conflict on {python} ({detail}); allow other versions in requirements.txt",
                python = python.clone(),
                detail
            ),
            _ if detail.is_empty() => message!(
                "packages.pip-stopped",
                "pip stopped unexpectedly, possibly because the leader is short of memory; try again"
            ),
            _ => message!("packages.pip-failed", "pip failed: {detail}", detail),
        })
    }
}

fn bad_gateway(reason: Message) -> ApiError {
    ApiError::with_status(StatusCode::BAD_GATEWAY, reason)
}

pub(super) fn too_complex() -> ApiError {
    let reason = message!(
        "packages.too-slow",
        "finding the packages took too long; try again to continue the download, or specify exact versions"
    );
    ApiError::with_status(StatusCode::GATEWAY_TIMEOUT, reason)
}
