//! Runs real servers in images like those of OpenFaaS's templates. They start slowly, handle one call at a time, ignore
//! signals and leave orphans. All calls are POST requests, which a gateway never repeats.

mod images;

use std::{
    io::Write as _,
    ops::RangeBounds,
    path::Path,
    process::Command,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::Duration,
};

use serde_json::{Value, json};
use tests::demo::{Client, Demo, engine, program};
use wait::{Check, Wait};

/// The name of the function under test.
const NAME: &str = "server";

/// The time allowed for a call or a wait. Several of the product's timeouts of a minute may have to pass.
const LIMIT: Duration = Duration::from_secs(200);

/// A demo, and the function that a test deploys to it.
struct Lab {
    demo: Demo,
    /// The fields that every deployment has.
    deployment: Value,
}

impl Lab {
    /// Returns `None` if tests run without Docker.
    fn start(nodes: u16) -> Option<Self> {
        if engine() != "docker" {
            _ = std::io::stderr().write_all(b"\nnot run: real servers in images, which need Docker\n");
            return None;
        }
        Some(Self {
            demo: Demo::builder().nodes(nodes).start(),
            deployment: json!({"service": NAME}),
        })
    }

    /// Deploys or updates the function with these variables, and does not wait.
    fn deploy(&self, variables: &Value) {
        let mut deployment = self.deployment.clone();
        deployment["envVars"] = variables.clone();
        let exists = self.demo.client().get(&format!("/system/function/{NAME}")).status == 200;
        let method = if exists { "PUT" } else { "POST" };
        let response = self
            .demo
            .client()
            .send(method, "/system/functions", deployment.to_string());
        assert_eq!(response.status, 202, "{}", response.text());
    }

    fn client(&self) -> Client {
        Client::new(&self.demo.portal).with_timeout(LIMIT)
    }

    /// Makes a call that must succeed, and returns its output.
    #[track_caller]
    fn call(&self, body: &str) -> String {
        let response = self.client().post(&format!("/function/{NAME}"), body.to_owned());
        assert_eq!(
            response.status,
            200,
            "{}\n{:#}",
            response.text(),
            self.function()["why"]
        );
        response.text()
    }

    fn function(&self) -> Value {
        self.demo.function(NAME)
    }

    fn replicas(&self) -> Vec<Value> {
        self.function()["placements"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    }

    #[track_caller]
    fn wait<C: Check>(&self, what: &str, check: impl FnMut() -> C) -> C::Value {
        Wait::up_to(LIMIT).until_or_explain(what, check, || format!("{:#}", self.function()))
    }

    /// Waits until all replicas are ready and of the newest version, and their number is in `counts`.
    fn wait_for_replicas(&self, counts: impl RangeBounds<usize>) {
        self.wait("the replicas", || {
            let (version, replicas) = (self.function()["version"].clone(), self.replicas());
            let is_new = |replica: &Value| replica["phase"] == "ready" && replica["version"] == version;
            counts.contains(&replicas.len()) && replicas.iter().all(is_new)
        });
    }

    /// Sets the number of replicas, once the autoscaler has noticed that any load has ended.
    fn scale(&self, count: u32) {
        self.wait("the load to end", || {
            let all = self.demo.client().get("/api/v1/functions").json();
            all.as_array()
                .unwrap()
                .iter()
                .all(|function| function["rate"].as_f64() < Some(1.0))
        });
        self.wait("the scaling", || {
            self.demo.scale(NAME, count);
            thread::sleep(Duration::from_secs(1));
            // A broken update keeps trying with one more.
            self.replicas().len() == count as usize + usize::from(self.function()["fallback"].is_object())
        });
    }

    /// Runs a `bramble` command. Returns whether it succeeded, and its output with each run of spaces as one.
    fn command(&self, args: &[&str]) -> (bool, String) {
        self.command_in(&self.demo.data, args)
    }

    fn command_in(&self, folder: &Path, args: &[&str]) -> (bool, String) {
        let run = |args: &[&str]| {
            let mut command = Command::new(program());
            command.args(args).args(["--gateway", &self.demo.portal]);
            command
                .current_dir(folder)
                .env("OPENFAAS_CONFIG", &self.demo.data)
                .output()
                .unwrap()
        };
        run(&["login", "--username", "admin", "--password", &self.demo.password]);
        let output = run(args);
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (
            output.status.success(),
            Vec::from_iter(text.split_whitespace()).join(" "),
        )
    }

    /// Waits until `bramble why` and the problem list say that the previous version serves, and quote `cause`.
    fn wait_for_fallback(&self, cause: &str) {
        let explains = |text: &str| text.contains("The previous version") && text.contains(cause);
        self.wait("the problem", || {
            explains(&self.demo.client().get("/api/v1/problems").text())
        });
        self.wait("the explanation", || explains(&self.command(&["why", NAME]).1));
    }

    /// Runs `action` while two clients keep calling. Every call must succeed.
    fn under_load(&self, action: impl FnOnce()) {
        struct Stop<'a>(&'a AtomicBool);
        impl Drop for Stop<'_> {
            fn drop(&mut self) {
                self.0.store(true, Relaxed);
            }
        }
        let is_over = AtomicBool::new(false);
        thread::scope(|scope| {
            let _stop = Stop(&is_over);
            for _ in 0..2 {
                scope.spawn(|| {
                    while !is_over.load(Relaxed) {
                        self.call("0");
                        thread::sleep(Duration::from_millis(50));
                    }
                });
            }
            action();
        });
    }
}

mod smoke {
    use super::*;

    #[test]
    fn slow_server_behind_a_watchdog_loses_no_call_to_a_start_or_a_broken_update() {
        let Some(mut lab) = Lab::start(1) else { return };
        // The built-in Python is the only base that needs no download. Deploying on it creates its image.
        let source = json!({"runtime": "python", "files": {"handler.py": "print(1)"}});
        lab.demo.deploy(json!({"service": "base", "source": source}));
        assert_eq!(lab.client().get("/function/base").status, 200);
        let image = images::behind_watchdog(
            "smoke",
            "bramble/python",
            "python3 plain.py",
            5000,
            "PORT=5000 START_DELAY=1",
        );
        lab.deployment["image"] = json!(image);
        lab.deploy(&json!({"VERSION": "old"}));
        assert_eq!(lab.call("0"), "old");
        assert!(lab.call("cat /proc/1/cmdline").contains("docker-init"));

        lab.scale(0);
        lab.deploy(&json!({"VERSOIN": "new"}));
        assert_eq!(lab.call("0"), "old");
        lab.wait_for_fallback("KeyError");
        lab.under_load(|| {
            lab.deploy(&json!({"VERSION": "new"}));
            lab.wait_for_replicas(1..);
        });
        assert_eq!(lab.call("0"), "new");
    }
}

mod long {
    mod demos;
    mod faults;
    mod full_pi;
    mod life;
    mod manual;
    mod watchdogs;
}
