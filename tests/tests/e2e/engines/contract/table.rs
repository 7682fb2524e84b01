//! Runs the test tables stored next to this file, which list requests and their expected responses. `table.txt`
//! describes the format.

use std::{fs, time::Duration};

use serde_json::Value;
use tests::demo::{Client, Demo, STEP_TIMEOUT, TestResponse, engine};

/// Requests and expected responses for sections 1 (management API), 2 (invocations), 4 (function environment) and 6
/// (metrics) of the OpenFaaS API contract.
const TABLE: &str = include_str!("table.txt");

/// The requests that OpenFaaS's conformance suite sends for each namespace. `$NS` is a placeholder for the namespace.
const CONFORMANCE: &str = include_str!("conformance.txt");

#[test]
fn every_request_in_the_contract_table_gets_the_expected_response() {
    run_table(&Demo::builder().nodes(3).start(), TABLE);
}

/// Runs the conformance suite in an empty namespace. `limit` is the time limit of each wait.
pub(crate) fn assert_conformance(namespace: &str, visitor: &Client, password: &str, limit: Duration) {
    let admin = visitor.clone().signed_in("admin", password);
    send_rows(&CONFORMANCE.replace("$NS", namespace), limit, |row| {
        if row.is_anonymous {
            visitor.clone()
        } else {
            admin.clone()
        }
    });
}

/// Sends the requests in `table`, rotating through the nodes.
fn run_table(demo: &Demo, table: &str) {
    let names = demo.node_names();
    let mut nodes = names.iter().cycle();
    send_rows(table, STEP_TIMEOUT, |row| {
        let node = nodes.next().expect("a bramble has nodes");
        match (row.for_metrics, row.is_anonymous) {
            (true, _) => Client::new(&metrics_address(demo, node)),
            (false, true) => demo.node_visitor(node),
            (false, false) => demo.node_client(node),
        }
    });
}

/// Sends the requests of `table`, and reports all wrong responses.
fn send_rows(table: &str, limit: Duration, mut client_for: impl FnMut(&Row<'_>) -> Client) {
    let mut failures = Vec::new();
    for row in parse_rows(table) {
        if row.needs_docker && engine() != "docker" {
            continue;
        }
        let mut mismatch = || row.send_and_compare(client_for(&row));
        if row.is_retried {
            let check = || mismatch().map_or(Ok(()), Err);
            wait::Wait::up_to(limit).every(limit / 600).until_or_explain(
                "the expected response",
                check,
                || failures.join("\n\n"),
            );
        } else {
            failures.extend(mismatch());
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// A request and its expected response.
#[derive(Debug, Default)]
struct Row<'a> {
    line: usize,
    is_retried: bool,
    is_anonymous: bool,
    needs_docker: bool,
    for_metrics: bool,
    method: &'a str,
    path: &'a str,
    body: &'a str,
    headers: Vec<(&'a str, &'a str)>,
    status: u16,
    texts: Vec<&'a str>,
    response_headers: Vec<(&'a str, &'a str)>,
}

fn parse_rows(table: &str) -> Vec<Row<'_>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    for (number, line) in table.lines().enumerate() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let is_status = line.starts_with(|letter: char| letter.is_ascii_digit());
        if !is_status && !line.starts_with(['>', '<', ' ']) {
            rows.push(Row::new(number + 1, line));
            continue;
        }
        let row = rows.last_mut().expect("a table begins with a request");
        match line.split_at(1) {
            (">", rest) => row.headers.push(parse_header(rest)),
            ("<", rest) => row.response_headers.push(parse_header(rest)),
            (" ", rest) => row.texts.push(rest.trim()),
            _ => {
                let (status, text) = line.split_once(' ').unwrap_or((line, ""));
                row.status = status.parse().expect("a response begins with its status");
                row.texts.push(text);
            }
        }
    }
    rows
}

fn parse_header(text: &str) -> (&str, &str) {
    let (name, value) = text.split_once(':').expect("a header is NAME: VALUE");
    (name.trim(), value.trim())
}

impl<'a> Row<'a> {
    fn new(line: usize, mut text: &'a str) -> Self {
        let mut row = Self {
            line,
            ..Self::default()
        };
        loop {
            let (word, rest) = text.split_once(' ').expect("a request is METHOD PATH");
            match word {
                "soon" => row.is_retried = true,
                "anybody" => row.is_anonymous = true,
                "docker" => row.needs_docker = true,
                "metrics" => row.for_metrics = true,
                method => {
                    row.method = method;
                    (row.path, row.body) = rest.split_once(' ').unwrap_or((rest, ""));
                    return row;
                }
            }
            text = rest;
        }
    }

    /// Sends the request and describes how the response differs from the expected one.
    fn send_and_compare(&self, client: Client) -> Option<String> {
        let headers = self.headers.iter();
        let client = headers.fold(client, |client, (name, value)| client.with(name, value));
        let response = client.send(self.method, self.path, self.body.to_owned());
        let difference = self.mismatch(&response)?;
        Some(format!(
            "line {}: {} {}: {difference}\n{} {}",
            self.line,
            self.method,
            self.path,
            response.status,
            response.text()
        ))
    }

    fn mismatch(&self, response: &TestResponse) -> Option<String> {
        if response.status != self.status {
            return Some(format!("expected status {}", self.status));
        }
        let body_contains = |text: &str| {
            if text.starts_with(['{', '[']) {
                includes(
                    &response.json(),
                    &serde_json::from_str(text).expect("the expected body is valid JSON"),
                )
            } else {
                response.text().contains(text)
            }
        };
        if let Some(text) = self.texts.iter().find(|text| !body_contains(text)) {
            return Some(format!("the body lacks {text}"));
        }
        let header_starts_with = |name: &str, value: &str| {
            response.headers.contains_key(name) && response.header(name).starts_with(value)
        };
        let mut headers = self.response_headers.iter();
        let (name, value) = headers.find(|(name, value)| !header_starts_with(name, value))?;
        Some(format!(
            "header {name} is `{}`, not {value}",
            response.header(name)
        ))
    }
}

/// Returns the metrics address of a demo's node.
fn metrics_address(demo: &Demo, node: &str) -> String {
    let addresses = fs::read_to_string(demo.node_file(node, "addresses.toml")).unwrap();
    let mut lines = addresses.lines();
    let address = lines.find_map(|line| line.strip_prefix("metrics = "));
    format!("http://{}", address.expect("a metrics address").trim_matches('"'))
}

/// Returns whether `actual` includes everything in `expected`, where `"…"` matches any value except null.
fn includes(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (actual, Value::String(any)) if any == "…" => !actual.is_null(),
        (Value::Object(actual), Value::Object(expected)) => expected
            .iter()
            .all(|(key, value)| includes(actual.get(key).unwrap_or(&Value::Null), value)),
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len()
                && actual
                    .iter()
                    .zip(expected)
                    .all(|(actual, value)| includes(actual, value))
        }
        _ => actual == expected,
    }
}

mod long {
    use super::*;

    #[test]
    fn openfaas_conformance_suite_passes_in_the_default_namespace() {
        run_table(
            &Demo::builder().nodes(3).start(),
            &CONFORMANCE.replace("$NS", "openfaas-fn"),
        );
    }
}
