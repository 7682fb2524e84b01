//! A demo on Docker, and the functions that these tests deploy to it.

use std::{env, path::PathBuf};

use serde_json::{Value, json};
use tests::{
    classroom::{change, python},
    demo::{Client, Demo, DemoBuilder, STEP_TIMEOUT, TestResponse, program},
    http_client::runtime,
};
use tokio::task::JoinHandle;

/// A handler that returns the number of calls since it was loaded.
pub(super) const COUNTER: &str = "
import itertools
calls = itertools.count(1)

def handle(event, context):
    return str(next(calls))
";

/// Returns a handler that stays busy until [`Lab::release`], and then returns the Python expression `result`.
pub(super) fn waiting_handler(result: &str) -> String {
    format!(
        "
import bramble, time, urllib.request

def handle(event, context):
    bramble.kv.set('state', 'waiting')
    while bramble.kv.get('state') == 'waiting':
        time.sleep(0.2)
    bramble.kv.set('state', 'done')
    return {result}
"
    )
}

/// Returns a Python function that may sleep.
pub(super) fn source(name: &str, code: &str) -> Value {
    let mut function = may_sleep(python(name, "openfaas-fn", code));
    function["envVars"] = json!({"exec_timeout": "100s"});
    function
}

/// Returns an image function that must stay up.
pub(super) fn image(name: &str) -> Value {
    json!({"service": name, "image": "bramble/env:latest"})
}

pub(super) fn may_sleep(mut function: Value) -> Value {
    function["labels"] = json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.max": "1"});
    function
}

/// Sets a function's memory. Each node has 824 MiB for apps and functions.
pub(super) fn sized(mib: u32, mut function: Value) -> Value {
    function["requests"] = json!({"memory": format!("{mib}Mi")});
    function["limits"] = function["requests"].clone();
    function
}

/// A call in progress.
pub(super) struct Call(JoinHandle<Option<TestResponse>>);

impl Call {
    /// Waits for the response, and returns its status and text.
    pub(super) fn finish(self) -> String {
        let response = runtime().block_on(self.0).unwrap().unwrap();
        format!("{} {}", response.status.as_u16(), response.text().trim())
    }

    /// Closes the connection.
    pub(super) fn abandon(self) {
        self.0.abort();
    }
}

pub(super) struct Lab {
    pub(super) demo: Demo,
    pub(super) client: Client,
}

impl Lab {
    pub(super) fn start(nodes: u16) -> Self {
        Self::start_with(Demo::builder().nodes(nodes))
    }

    pub(super) fn start_with(builder: DemoBuilder) -> Self {
        let program = env::var_os("BRAMBLE_HOST_PROGRAM").map_or_else(program, PathBuf::from);
        let demo = builder.program(&program).engine("docker").start();
        let client = demo.client().with_timeout(STEP_TIMEOUT);
        Self { demo, client }
    }

    /// Deploys a function without waiting for it.
    pub(super) fn submit(&self, function: &Value) {
        change(&self.client, "POST", "/system/functions", function);
    }

    /// Deploys `count` functions whose names consist of `prefix` and a number, and returns those names.
    pub(super) fn deploy_many(
        &self,
        prefix: &str,
        count: u32,
        function: impl Fn(&str) -> Value,
    ) -> Vec<String> {
        let names: Vec<_> = (1..=count).map(|number| format!("{prefix}{number}")).collect();
        for name in &names {
            self.demo.deploy(function(name));
        }
        names
    }

    /// Makes a call that must succeed.
    #[track_caller]
    pub(super) fn call(&self, name: &str) -> TestResponse {
        let response = self.client.get(&format!("/function/{name}"));
        assert_eq!(response.status, 200, "{name}: {}", response.text());
        response
    }

    pub(super) fn call_each(&self, names: &[String]) -> Vec<String> {
        names.iter().map(|name| self.call(name).text()).collect()
    }

    pub(super) fn begin_call(&self, name: &str) -> Call {
        Call(
            runtime().spawn(
                self.client
                    .exchange("GET", &format!("/function/{name}"), "".into()),
            ),
        )
    }

    /// Calls a [`waiting_handler`], and returns once it is running.
    pub(super) fn occupy(&self, name: &str) -> Call {
        let call = self.begin_call(name);
        self.wait_for_state(name, "waiting");
        call
    }

    /// Lets a [`waiting_handler`] continue.
    pub(super) fn release(&self, name: &str) {
        change(&self.client, "PUT", &state_path(name), &json!("released"));
    }

    pub(super) fn wait_for_state(&self, name: &str, state: &str) {
        self.demo.wait(&format!("{name} to be {state}"), || {
            self.client.get(&state_path(name)).text().contains(state)
        });
    }

    pub(super) fn scale_to_zero(&self, name: &str) {
        self.demo.scale(name, 0);
        self.demo.wait_for_ready(name, 0);
    }

    pub(super) fn set_gateway_timeout(&self, seconds: u32) {
        change(
            &self.client,
            "PUT",
            "/api/v1/gateway",
            &json!({"upstream_timeout_s": seconds}),
        );
    }
}

fn state_path(name: &str) -> String {
    format!("/api/v1/functions/openfaas-fn/{name}/kv/state")
}
