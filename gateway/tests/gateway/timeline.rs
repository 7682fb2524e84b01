//! Tests the timelines of calls (docs/functions/timeline.md).

use std::time::Duration;

use bytes::Bytes;
use gateway::GatewayConfig;
use http::{Request, StatusCode};

use crate::common::{Bramble, FullResponse, Replica};

const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-";
const SAMPLED: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

const HOP: usize = 0;
const LOCAL: usize = 1;

async fn setup(config: GatewayConfig) -> (Bramble, Replica) {
    let mut bramble = Bramble::with_config(2, config).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, LOCAL, replica.address);
    (bramble, replica)
}

async fn call(bramble: &Bramble, node: usize, path: &str, headers: &[(&str, &str)]) -> FullResponse {
    let request = Request::get(format!("/function/{path}"));
    let request = headers
        .iter()
        .fold(request, |request, (name, value)| request.header(*name, *value));
    bramble.fetch(node, request.body(Bytes::new()).unwrap()).await
}

async fn traced(bramble: &Bramble, node: usize, path: &str) -> FullResponse {
    call(bramble, node, path, &[("traceparent", SAMPLED)]).await
}

/// Returns the names of Bramble's metrics.
fn steps(response: &FullResponse) -> Vec<&str> {
    let metrics = response.header("server-timing").split(", ");
    metrics
        .filter_map(|metric| metric.split(';').next()?.strip_prefix("bramble-"))
        .collect()
}

#[tokio::test]
async fn calls_without_a_sampled_traceparent_get_no_timeline() {
    let (bramble, _replica) = setup(GatewayConfig::default()).await;
    let unsampled = SAMPLED.replace("-01", "-00");
    for node in [LOCAL, HOP] {
        for header in [
            ("accept", "*/*"),
            ("traceparent", &unsampled),
            ("traceparent", "nonsense"),
        ] {
            let response = call(&bramble, node, "env", &[header, ("x-bramble-timeline", "1")]).await;
            assert!(!response.headers.contains_key("server-timing"));
            assert!(!response.headers.contains_key("x-bramble-timeline"));
            assert!(response.text().contains(&format!("{}: {}\n", header.0, header.1)));
            assert!(!response.text().contains("timeline"));
        }
    }
}

#[tokio::test]
async fn timeline_lists_the_steps_of_local_and_forwarded_calls() {
    let (bramble, _replica) = setup(GatewayConfig::default()).await;
    for (node, expected) in [
        (LOCAL, &["total", "function"][..]),
        (HOP, &["total", "hop", "function"]),
    ] {
        let headers = [
            ("traceparent", SAMPLED),
            ("tracestate", "a=1"),
            ("tracestate", "b=2"),
        ];
        let path = "env?h=server-timing:db;dur=5,bramble-call;dur=1&h=x-bramble-timeline:bramble-total";
        let response = call(&bramble, node, path, &headers).await;
        assert_eq!(steps(&response), expected);
        assert_eq!(
            response.headers.get_all("server-timing").iter().nth(1).unwrap(),
            "db;dur=5"
        );
        assert!(
            response
                .header("server-timing")
                .ends_with(&format!("node={}", response.header("x-bramble-node")))
        );
        assert!(!response.headers.contains_key("x-bramble-timeline"));
        let seen = response.text();
        assert!(seen.contains(&format!("traceparent: {TRACE}")) && !seen.contains(SAMPLED));
        assert!(seen.contains("tracestate: a=1,b=2\n"));
    }
}

#[tokio::test]
async fn failed_calls_have_a_timeline() {
    let config = GatewayConfig {
        invoke_limit: Duration::from_millis(500),
        wait_limit: Duration::from_millis(50),
        ..GatewayConfig::default()
    };
    let (mut bramble, _replica) = setup(config).await;
    bramble.deploy("idle");
    for (node, path, status, expected) in [
        (HOP, "env/status/500", 500, &["total", "hop", "function"][..]),
        (LOCAL, "env/hang", 504, &["total", "function"]),
        (HOP, "env/hang", 504, &["total", "remote"]),
        (HOP, "idle", 503, &["total", "wait"]),
    ] {
        let response = traced(&bramble, node, path).await;
        assert_eq!(
            (response.status.as_u16(), &steps(&response)[..]),
            (status, expected)
        );
        assert!(
            response
                .header("server-timing")
                .contains(&format!(";status={status}"))
        );
    }
    let unknown = traced(&bramble, HOP, "secret").await;
    assert_eq!(
        (unknown.status, steps(&unknown)[0]),
        (StatusCode::NOT_FOUND, "total")
    );
    assert!(!unknown.header("server-timing").contains("secret"));
}

#[tokio::test]
async fn timeline_includes_waking_a_replica() {
    let (bramble, _replica) = setup(GatewayConfig::default()).await;
    let hold = bramble.nodes[LOCAL].gateway.hold(api::ReplicaId(1)).unwrap();
    let wake = async {
        bramble.nodes[LOCAL].gateway.needs_start().await;
        drop(hold);
    };
    let (response, ()) = tokio::join!(traced(&bramble, HOP, "env"), wake);
    assert_eq!(steps(&response), ["total", "hop", "wake", "function"]);
}
