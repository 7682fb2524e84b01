//! Serves the key-value requests of functions, which their nodes forward to the leader.

use api::{FunctionName, Message, NodeId, ToMessage, message};
use axum::{
    Json,
    body::{Body, to_bytes},
    response::{IntoResponse, Response},
};
use cluster::kv::{Change, Condition, Keys, MAX_KEY, MAX_VALUE, Refused, Write};
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header};
use percent_encoding::percent_decode_str;

use super::{KV_PREFIX, KV_RESPONSE_HEADER, KeyValueStore, KvError};
use crate::http::{ApiError, NodeRequest};

/// Handles a function's request. The calling node has already identified the function.
pub(super) async fn serve(store: KeyValueStore, request: NodeRequest) -> Response {
    let response = respond(&store, request.from, request.http).await;
    let mut response = response.unwrap_or_else(KvError::into_response);
    response
        .headers_mut()
        .insert(KV_RESPONSE_HEADER, HeaderValue::from_static("1"));
    response
}

async fn respond(store: &KeyValueStore, from: NodeId, request: Request<Body>) -> Result<Response, KvError> {
    // A read must see every earlier write, even one that another controller accepted.
    if !store.bramble.raft.is_latest().await {
        return Err(KvError::NotLeading);
    }
    let (parts, body) = request.into_parts();
    let path = parts.uri.path().strip_prefix(KV_PREFIX).unwrap_or_default();
    let (function, key) = path.split_once('/').unwrap_or((path, ""));
    let function = function.parse::<FunctionName>();
    let function = function.map_err(|_| KvError::Refused(Refused::Removed))?;
    check_caller(&store.bramble.state(), from, &function)?;
    let key = percent_decode_str(key).decode_utf8();
    let key = key.map_err(|_| {
        bad_request(message!(
            "kv.invalid-key",
            "the key must be percent-encoded UTF-8"
        ))
    })?;
    if parts.method == Method::GET {
        return read(store.bramble.state().keys(&function), &key, &parts.uri);
    }
    if key.is_empty() || key.chars().count() > MAX_KEY {
        let reason = message!(
            "kv.key-length",
            "specify a key of up to {max} characters after /kv/",
            max = MAX_KEY
        );
        return Err(bad_request(reason));
    }
    let change = match parts.method {
        Method::PUT => {
            let value = to_bytes(body, MAX_VALUE).await;
            let value = value.map_err(|_| {
                bad_request(message!(
                    "kv.value-incomplete",
                    "the value was not received in full; send it again"
                ))
            })?;
            Change::Put(value.as_ref().into())
        }
        Method::DELETE => Change::Delete,
        Method::POST => {
            Change::Add(parse_amount(query_param(&parts.uri, "add").trim()).map_err(bad_request)?)
        }
        _ => {
            let reason = message!(
                "kv.method-not-allowed",
                "use GET, PUT, POST with ?add=1, or DELETE"
            );
            return Err(KvError::Request(StatusCode::METHOD_NOT_ALLOWED, reason));
        }
    };
    let write = Write {
        function,
        key: key.into_owned(),
        condition: condition(&parts.headers)?,
        change,
    };
    let sum = store.write_key(write).await?;
    Ok(sum.map_or_else(
        || StatusCode::NO_CONTENT.into_response(),
        |sum| sum.to_string().into_response(),
    ))
}

/// Parses the amount to add.
fn parse_amount(text: &str) -> Result<i64, Message> {
    text.parse().map_err(|_| match text {
        "" => message!(
            "kv.add-missing",
            "POST adds an integer given in the URL, as in /kv/visits?add=1; use PUT to replace a value"
        ),
        _ => message!(
            "kv.add-not-an-integer",
            "cannot add `{amount}`: only whole numbers of up to 18 digits can be added",
            amount = text.chars().take(40).collect::<String>()
        ),
    })
}

/// Checks that the calling node has been assigned a replica of the function.
pub(crate) fn check_caller(
    state: &cluster::State,
    from: NodeId,
    function: &FunctionName,
) -> Result<(), KvError> {
    let mut replicas = state.replicas_on(from);
    if replicas.any(|(_, replica)| replica.function == *function) {
        return Ok(());
    }
    Err(match state.function(function) {
        Some(_) => {
            let reason = message!(
                "kv.replica-replaced",
                "this replica was replaced while its node was unreachable and is about to stop; call the function \
                 again"
            );
            KvError::Request(StatusCode::SERVICE_UNAVAILABLE, reason)
        }
        None => KvError::Refused(Refused::Removed),
    })
}

fn read(keys: Option<&Keys>, key: &str, uri: &Uri) -> Result<Response, KvError> {
    let values = keys.map(Keys::values);
    if key.is_empty() {
        let prefix = query_param(uri, "prefix");
        let keys = values.into_iter().flatten().map(|(key, _)| key);
        let keys: Vec<_> = keys.filter(|key| key.starts_with(&prefix)).collect();
        return Ok(Json(keys).into_response());
    }
    let Some(value) = values.and_then(|values| values.get(key)) else {
        let reason = message!(
            "kv.own-key-not-found",
            "this function has no value for the key `{key}`",
            key
        );
        return Err(KvError::Request(StatusCode::NOT_FOUND, reason));
    };
    Ok(([(header::ETAG, value.tag())], value.bytes().to_vec()).into_response())
}

/// Reads the precondition of a write.
pub(super) fn condition(headers: &HeaderMap) -> Result<Option<Condition>, KvError> {
    let text = |name| {
        headers
            .get(name)
            .map(|value: &HeaderValue| value.to_str().unwrap_or_default())
    };
    match (text(header::IF_MATCH), text(header::IF_NONE_MATCH)) {
        (None, None) => Ok(None),
        (Some(tags), None) => Ok(Some(Condition::Matches(tags.to_owned()))),
        (None, Some("*")) => Ok(Some(Condition::Absent)),
        _ => Err(bad_request(message!(
            "kv.invalid-condition",
            "use either If-Match with the ETag of the value you read, or If-None-Match: * for a new key"
        ))),
    }
}

/// Returns a query parameter, or an empty string if it is missing.
pub(crate) fn query_param(uri: &Uri, name: &str) -> String {
    let query = uri.query().unwrap_or_default();
    let found = form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name);
    found.map(|(_, value)| value.into_owned()).unwrap_or_default()
}

fn bad_request(reason: Message) -> KvError {
    KvError::Request(StatusCode::BAD_REQUEST, reason)
}

impl IntoResponse for KvError {
    fn into_response(self) -> Response {
        let status = self.status();
        let message = self.message();
        let line = Message::from_parts(format!("{message}\n"), message.id().cloned());
        let mut response = ApiError::with_status(status, line).into_response();
        if let Self::Refused(Refused::RateLimited(wait)) = self {
            let seconds = wait.as_secs() + 1;
            response.headers_mut().insert(header::RETRY_AFTER, seconds.into());
        }
        if status == StatusCode::METHOD_NOT_ALLOWED {
            let allowed = HeaderValue::from_static("GET, PUT, POST, DELETE");
            response.headers_mut().insert(header::ALLOW, allowed);
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::{FunctionSpec, Timestamp};
    use cluster::{Command, FunctionAction, state::command::Expect};

    use super::*;

    #[test]
    fn request_from_a_node_without_a_replica_is_refused() {
        let mut state = cluster::State::default();
        let function = "env.openfaas-fn".parse().unwrap();
        let refused = |state: &cluster::State| {
            let refused = check_caller(state, NodeId::from_number(1), &function);
            refused.unwrap_err().into_response().status()
        };
        assert_eq!(refused(&state), StatusCode::FORBIDDEN);
        let deployment = serde_json::from_str(r#"{"service":"env","image":"bramble/env"}"#).unwrap();
        let deploy = FunctionAction::PutFunction {
            spec: Arc::new(FunctionSpec::check(&deployment, "").unwrap()),
            expect: Expect::Any,
        };
        state.apply(Command::by_bramble(Timestamp::default(), deploy));
        assert_eq!(refused(&state), StatusCode::SERVICE_UNAVAILABLE);
    }

    #[test]
    fn counter_increment_must_be_a_whole_number() {
        assert_eq!(parse_amount("-5"), Ok(-5));
        assert!(
            parse_amount("0.5")
                .unwrap_err()
                .starts_with("cannot add `0.5`: only whole numbers")
        );
        assert!(parse_amount("").unwrap_err().contains("?add=1"));
    }

    #[test]
    fn only_supported_precondition_headers_are_accepted() {
        let read = |headers: &[(&'static str, &'static str)]| {
            let headers = headers.iter().map(|(name, value)| {
                let name = http::HeaderName::from_static(name);
                (name, HeaderValue::from_static(value))
            });
            condition(&headers.collect())
        };
        assert_eq!(read(&[]).unwrap(), None);
        assert_eq!(read(&[("if-none-match", "*")]).unwrap(), Some(Condition::Absent));
        let tag = Condition::Matches("\"1\"".to_owned());
        assert_eq!(read(&[("if-match", "\"1\"")]).unwrap(), Some(tag));
        for unknown in [
            &[("if-none-match", "\"1\"")][..],
            &[("if-match", "*"), ("if-none-match", "*")],
        ] {
            assert!(read(unknown).is_err(), "{unknown:?}");
        }
    }

    #[test]
    fn rate_limited_response_has_a_retry_after_header() {
        let wait = std::time::Duration::from_millis(1500);
        let response = KvError::Refused(Refused::RateLimited(wait)).into_response();
        assert_eq!(response.status(), StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(response.headers()[header::RETRY_AFTER], "2");
    }
}
