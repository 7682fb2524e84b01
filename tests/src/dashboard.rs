//! The Grafana dashboard in docs/.

use serde_json::Value;

/// Returns the queries of all panels, with Grafana's variables substituted.
pub fn queries() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(include_str!("../../docs/operating/grafana-dashboard.json"))
        .expect("the dashboard is JSON");
    let panels = dashboard["panels"]
        .as_array()
        .expect("the dashboard has panels")
        .iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().expect("each graph has queries"));
    targets
        .map(|target| {
            let query = target["expr"].as_str().expect("a query is text");
            query.replace("$__rate_interval", "1m").replace("$function", ".*")
        })
        .collect()
}
