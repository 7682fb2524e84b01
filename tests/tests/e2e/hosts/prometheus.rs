//! A real Prometheus on another computer, configured as in docs/operating/metrics.md.

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    process::{Child, Command},
};

use serde_json::{Value, json};
use tests::{
    dashboard,
    hosts::{Lan, PASSWORD},
};

use super::{TIMEOUT, start_bramble};

const MANUAL: &str = include_str!("../../../../docs/operating/metrics.md");

/// The address that Prometheus listens on, inside its own network namespace.
const ADDRESS: &str = "127.0.0.1:9090";

/// Starts Prometheus with the manual's example configuration and a shorter scrape interval.
fn start(lan: &Lan, folder: &Path) -> Child {
    let (settings, password) = (folder.join("prometheus.yml"), folder.join("password"));
    let (_, example) = MANUAL
        .split_once("```yaml\n")
        .expect("the manual has a YAML example");
    let (example, _) = example.split_once("```").expect("the code fence is closed");
    let example = example
        .replace("bramble.local", &lan.hosts[0].address().to_string())
        .replace("/etc/prometheus/bramble-password", &password.to_string_lossy())
        .replace("15s", "1s");
    fs::write(&settings, example).expect("the folder is writable");
    fs::write(&password, PASSWORD).expect("the folder is writable");
    lan.on_laptop(|| {
        Command::new("prometheus")
            .arg(format!("--config.file={}", settings.display()))
            .arg(format!("--storage.tsdb.path={}", folder.join("data").display()))
            .arg(format!("--web.listen-address={ADDRESS}"))
            .arg("--log.level=error")
            .spawn()
            .expect("scripts/test-needs installs Prometheus")
    })
}

/// Returns the result of a query, or `None` if Prometheus rejects the query or is not listening yet.
fn run_query(lan: &Lan, query: &str) -> Option<Vec<Value>> {
    let output = lan.on_laptop(|| {
        Command::new("promtool")
            .args(["query", "instant", "--format=json"])
            .arg(format!("http://{ADDRESS}"))
            .arg(query)
            .output()
            .expect("promtool is installed with Prometheus")
    });
    let response = serde_json::from_slice(&output.stdout).ok();
    response.filter(|_| output.status.success())
}

mod smoke {
    use super::*;

    #[test]
    fn prometheus_discovers_all_nodes_and_reports_call_rates() {
        let Some(lan) = start_bramble(2) else { return };
        let deployment = json!({"service": "env", "image": "bramble/env:latest"});
        let response = lan.hosts[0].client().post_json("/system/functions", &deployment);
        assert_eq!(response.status, 202, "{}", response.text());
        let folder = tempfile::tempdir().unwrap();
        let mut prometheus = start(&lan, folder.path());

        let nodes = lan.hosts[0].nodes();
        let names: BTreeSet<_> = nodes.iter().map(|node| node["name"].to_string()).collect();
        assert_eq!(names.len(), 2, "{nodes:?}");
        lan.wait("both nodes to be scraped", TIMEOUT, |lan| {
            let up = run_query(lan, "up == 1")?;
            let instances = up.iter().map(|series| series["metric"]["instance"].to_string());
            (instances.collect::<BTreeSet<_>>() == names).then_some(())
        });
        lan.wait("calls per second", TIMEOUT, |lan| {
            for host in &lan.hosts {
                host.client().try_send("GET", "/function/env", "");
            }
            let rates = run_query(
                lan,
                "sum by (function_name) (rate(gateway_function_invocation_total[1m]))",
            )?;
            let [rate] = rates.as_slice() else { return None };
            assert_eq!(rate["metric"]["function_name"], "env.openfaas-fn");
            let per_second: f64 = rate["value"][1].as_str()?.parse().ok()?;
            (per_second > 0.0).then_some(())
        });
        for query in dashboard::queries() {
            assert!(run_query(&lan, &query).is_some(), "{query}");
        }
        prometheus.kill().unwrap();
        prometheus.wait().unwrap();
    }
}
