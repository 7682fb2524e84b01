//! `load-page`: a page that generates load on this or another function from the browser.
//!
//! The page always calls this function, because its responses allow any origin (CORS). The browser could not read
//! another function's response, so this function makes such calls through the gateway and reports the result.

use serde::Serialize;

use std::env;
use std::time::Duration;

use tokio::time::timeout;
use url::Url;

use super::replica;
use crate::builtin::call::{Call, CallError, CallResponse, Reply};
use crate::builtin::network::exchange::fetch_head;
use crate::builtin::numbers::primes::primes;

const PAGE: &str = include_str!("load.html");

/// The largest accepted value of `?work=`. That much work blocks the replica for a few milliseconds on a Pi.
const MAX_WORK: u32 = 100_000;

/// The gateway's URL inside a container, and the path prefix for functions.
const GATEWAY: &str = "http://gateway:8080";
const FUNCTION: &str = "/function/";

/// The time limit for calling another function.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The response to `?work=`.
#[derive(Debug, Serialize)]
struct WorkResult {
    replica: String,
    primes: u32,
    below: u32,
}

/// The result of a call to another function.
#[derive(Debug, Serialize)]
struct CallResult {
    status: u16,
    /// The node that handled the call.
    node: Option<String>,
}

pub(crate) async fn handle(call: Call) -> Reply {
    let reply = match (call.option("call"), call.option("work")) {
        (Some(function), _) => call_function(function).await,
        (None, Some(_)) => work(&call),
        (None, None) => return Ok(CallResponse::html(PAGE)),
    };
    // Errors need CORS headers too, so that the page can count them.
    Ok(reply
        .unwrap_or_else(CallResponse::from)
        .with_header("access-control-allow-origin", "*")
        .with_header("access-control-expose-headers", "X-Bramble-Node")
        .with_header("cache-control", "no-store"))
}

/// Calls another function.
async fn call_function(function: &str) -> Reply {
    let gateway = env::var("gateway_url").ok().and_then(|url| Url::parse(&url).ok());
    let gateway = gateway.unwrap_or_else(|| Url::parse(GATEWAY).expect("it is an address"));
    // Reject names that would lead outside `/function/`, such as `../system`.
    let address = gateway
        .join(&format!("{FUNCTION}{function}"))
        .ok()
        .filter(|address| address.path().len() > FUNCTION.len() && address.path().starts_with(FUNCTION))
        .ok_or_else(|| CallError::new(format!("`{function}` is not a valid function name.")))?;
    let timed_out = || {
        CallError::with_status(
            504,
            format!("{function} took longer than {} s.", TIMEOUT.as_secs()),
        )
    };
    let head = timeout(TIMEOUT, fetch_head(address.as_str()))
        .await
        .map_err(|_| timed_out())??;
    let node = head
        .headers
        .get("x-bramble-node")
        .and_then(|node| node.to_str().ok());
    let result = CallResult {
        status: head.status.as_u16(),
        node: node.map(str::to_owned),
    };
    let json = serde_json::to_vec(&result).expect("a number and a text");
    Ok(CallResponse::new("application/json", json))
}

fn work(call: &Call) -> Reply {
    let below = call.number("work", 3..=MAX_WORK, 3)?;
    let result = WorkResult {
        replica: replica(),
        primes: primes(below).0,
        below,
    };
    let json = serde_json::to_vec(&result).expect("a text and numbers");
    Ok(CallResponse::new("application/json", json))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn load_is_generated_by_counting_primes() {
        let response = handle(Call::post(b"", "work=1000")).await.unwrap();
        let result: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
        assert_eq!((&result["primes"], &result["below"]), (&168.into(), &1000.into()));
        assert!(
            response
                .headers
                .contains(&("access-control-allow-origin", "*".to_owned()))
        );
    }

    #[tokio::test]
    async fn work_parameter_above_the_limit_is_rejected() {
        let page = handle(Call::post(b"", "")).await.unwrap();
        assert_eq!(page.content_type, "text/html; charset=utf-8");
        assert!(work(&Call::post(b"", "work=1000000")).is_err());
        let refused = handle(Call::post(b"", "work=1000000")).await.unwrap();
        assert_eq!(refused.status, 400);
    }

    #[tokio::test]
    async fn path_traversal_in_the_function_name_is_rejected() {
        for name in ["", "..", "../system/functions", "a/../../system"] {
            let refused = handle(Call::post(b"", &format!("call={name}"))).await.unwrap();
            assert_eq!(refused.status, 400, "{name}");
        }
    }
}
