//! Serves a function's log (docs/reference/openfaas.md).

use std::{future::ready, io};

use api::{FunctionName, ReplicaId, Timestamp, ToMessage, functions::logs::LogsRequest, message};
use axum::{
    Extension,
    body::{Body, Bytes},
    extract::{RawQuery, State},
    response::{IntoResponse, Response},
};
use cluster::access::{
    permissions::Permission::ViewFunctions,
    visibility::{Private, manages_namespace, may_view_function},
};
use futures_util::{StreamExt, stream};
use http::{HeaderMap, StatusCode, header};
use schemars::JsonSchema;
use transport::Client;

use super::{error_output::ErrorOutput, log_collector::LogCollector};
use crate::{
    access::{Permits, auth::Auth},
    functions::Functions,
    http::{ApiError, Route, SignedIn, Tag, get},
    leader::Bramble,
};

/// The maximum number of open log streams, for one user and in total. Each client stream needs its own stream from
/// every node.
const STREAMS_PER_USER: usize = 64;
pub(crate) const MAX_LOG_STREAMS: usize = 512;

pub(crate) fn routes() -> Vec<Route<Functions>> {
    vec![
        get("/system/logs", ViewFunctions, logs)
            .doc(Tag::Functions, "Read a function's logs as newline-delimited JSON")
            .describe(|op| op.query::<LogsQuery>().returns_text("application/x-ndjson")),
    ]
}

/// Reads the query of `/system/logs`. If a parameter is repeated, the last value is used, as in OpenFaaS.
fn read(query: &str) -> Result<LogsRequest, ApiError> {
    let (mut name, mut namespace) = (String::new(), String::new());
    let (mut instance, mut tail, mut since, mut follow) = (None, None, None, false);
    let mut history = true;
    for (key, value) in form_urlencoded::parse(query.as_bytes()) {
        match key.as_ref() {
            "name" => name = value.into_owned(),
            "namespace" => namespace = value.into_owned(),
            "instance" => {
                let replica = || value.parse::<ReplicaId>();
                let invalid = |_| {
                    ApiError::bad_request(message!(
                        "logs.instance-invalid",
                        "invalid instance: use a replica name such as r12"
                    ))
                };
                instance = (!value.is_empty()).then(replica).transpose().map_err(invalid)?;
            }
            "tail" => {
                let lines = value.parse::<i64>();
                let lines = lines.map_err(|_| {
                    ApiError::bad_request(message!(
                        "logs.tail-invalid",
                        "invalid tail: use a number of lines such as 20"
                    ))
                })?;
                tail = u32::try_from(lines).ok().filter(|lines| *lines > 0);
            }
            "since" if value.is_empty() => since = None,
            "since" => {
                let invalid = || {
                    ApiError::bad_request(message!(
                        "logs.since-invalid",
                        "invalid since: use an RFC 3339 time such as 2026-11-21T10:20:30Z"
                    ))
                };
                since = Some(Timestamp::from_rfc3339(&value).ok_or_else(invalid)?);
            }
            "follow" => follow = is_true(&value),
            // This parameter is a Bramble extension. `tail` cannot request zero lines, because clients send 0 to mean
            // all.
            "history" => history = is_true(&value),
            _ => {}
        }
    }
    if name.is_empty() {
        return Err(ApiError::bad_request(message!(
            "logs.name-missing",
            "name is missing: specify the function whose logs you want"
        )));
    }
    let function = FunctionName::new(&name, &namespace);
    let function = function.map_err(|error| ApiError::bad_request(error.message()))?;
    Ok(LogsRequest {
        function,
        instance,
        tail: if history { tail } else { Some(0) },
        since,
        follow,
        identity: None,
    })
}

/// Parses a boolean as Go does, because the official clients are written in Go.
fn is_true(value: &str) -> bool {
    matches!(value, "1" | "t" | "T" | "true" | "TRUE" | "True")
}

/// Streams the lines of all replicas as newline-delimited JSON, sorted by the nodes' timestamps.
async fn logs(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    State(bulk): State<Client>,
    State(log_streams): State<Permits>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let request = read(&query.unwrap_or_default())?;
    let state = bramble.state();
    if !may_view_function(&state, &user, &request.function) {
        return Err(Private.into());
    }
    if state.function(&request.function).is_none() {
        return Err(ApiError::not_found(message!(
            "functions.not-found",
            "function {name} not found",
            name = request.function
        )));
    }
    drop(state);
    let permit = log_streams
        .try_acquire(&user, 1, STREAMS_PER_USER)
        .ok_or_else(|| {
            let message = message!(
                "logs.too-many-open",
                "too many logs are open ({per_user} per user, {total} in total): close some and try again",
                per_user = STREAMS_PER_USER,
                total = MAX_LOG_STREAMS
            );
            ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, message)
        })?;
    let closing = bramble.closing.clone();
    let (mut states, function) = (bramble.raft.watch(), request.function.clone());
    let is_owner = {
        let (states, user, function) = (bramble.raft.watch(), user.clone(), function.clone());
        move || manages_namespace(&states.borrow(), &user, function.namespace())
    };
    let collector = LogCollector::open(bramble, bulk, user.clone(), request).await;
    let ended = async move {
        let _permit = permit;
        tokio::select! {
            () = closing.cancelled() => {}
            () = auth.until_signed_out(&headers) => {}
            _ = states.wait_for(|state| !may_view_function(state, &user, &function)) => {}
        }
    };
    let lines = stream::unfold(collector, |mut collector| async {
        let line = collector.next().await?;
        Some((line, collector))
    });
    let mut error_output = ErrorOutput::default();
    let lines = lines.filter_map(move |line: String| {
        let line = if is_owner() {
            Some(line)
        } else {
            error_output.withhold(line)
        };
        ready(line.map(|line| Ok::<_, io::Error>(Bytes::from(line + "\n"))))
    });
    Ok((
        [(header::CONTENT_TYPE, "application/x-ndjson")],
        Body::from_stream(lines.take_until(ended)),
    )
        .into_response())
}

/// Describes the query for OpenAPI. [`read`] parses it, with the same rules as OpenFaaS.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "only its schema is used")]
struct LogsQuery {
    /// The function's name.
    name: String,
    /// The function's namespace.
    namespace: Option<String>,
    /// Only lines from this replica, such as `r12`.
    instance: Option<String>,
    /// The number of lines per replica, or 0 for all.
    tail: Option<i32>,
    /// Only lines written since this time, such as `2026-11-21T10:20:30Z`.
    since: Option<String>,
    /// Whether to keep streaming new lines.
    follow: Option<bool>,
    /// Set to `false` to skip existing lines.
    history: Option<bool>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_for(query: &str) -> String {
        read(query).unwrap_err().into_parts().1.into()
    }

    #[test]
    fn log_queries_from_openfaas_clients_are_parsed() {
        let request =
            read("name=env&namespace=&follow=1&tail=-1&since=2026-11-21T10%3A20%3A30%2B01%3A00").unwrap();
        assert_eq!(request.function.to_string(), "env.openfaas-fn");
        assert_eq!(
            (request.follow, request.tail, request.instance),
            (true, None, None)
        );
        assert_eq!(request.since.unwrap().to_rfc3339(), "2026-11-21T09:20:30Z");
        let request = read("name=a&name=env&tail=3&instance=r7&follow=false").unwrap();
        assert_eq!((request.function.name(), request.tail), ("env", Some(3)));
        assert_eq!((request.instance, request.follow), (Some(ReplicaId(7)), false));
        assert_eq!(
            read("name=env&tail=0").unwrap().tail,
            None,
            "clients send 0 to mean all"
        );
        assert_eq!(read("name=env&history=false").unwrap().tail, Some(0));
    }

    #[test]
    fn error_for_an_invalid_parameter_shows_the_expected_format() {
        assert!(error_for("follow=1").contains("name is missing"));
        assert!(error_for("name=env&tail=many").contains("such as 20"));
        assert!(error_for("name=env&since=yesterday").contains("RFC 3339"));
        assert!(error_for("name=env&instance=seven").contains("r12"));
    }
}
