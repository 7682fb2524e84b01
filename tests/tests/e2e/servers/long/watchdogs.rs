//! Checks the behaviour of the watchdogs that the other tests rely on, without Bramble. Run it with `BRAMBLE_WATCHDOGS` to
//! compare the stand-in with the real ones.

use std::time::Duration;

use tests::demo::{Client, engine, wait_for};

use crate::servers::images::{self, WATCHDOG, Watchdog, docker};

/// The name of a container and of its network, which are removed on drop. Other tests' engines remove the default network.
struct Container(String);

impl Container {
    fn run(image: &str, variables: &[&str]) -> Self {
        let name = format!("watchdog-{}", fastrand::u64(..));
        let variables = variables.iter().flat_map(|pair| ["--env", pair]);
        docker(&["network", "create", &name]);
        let container = Self(name.clone());
        let run = [
            "run",
            "--detach",
            "--no-healthcheck",
            "--name",
            &name,
            "--network",
            &name,
        ];
        docker(&Vec::from_iter(run.into_iter().chain(variables).chain([image])));
        container
    }

    fn inspect(&self, template: &str) -> String {
        docker(&["container", "inspect", "--format", template, &self.0])
    }

    /// Waits until the watchdog reports that it is healthy. Returns a function that makes a call, and gives its status.
    fn healthy(&self) -> impl Fn(&'static str) -> Option<u16> {
        let address = self.inspect("{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}");
        let client = Client::new(&format!("http://{address}:8080")).with_timeout(Duration::from_secs(60));
        wait_for("health", || {
            client
                .try_send("GET", "/_/health", "")
                .is_some_and(|response| response.status == 200)
        });
        move |body| {
            client
                .try_send("POST", "/", body)
                .map(|response| response.status.as_u16())
        }
    }

    fn wait_for_exit(&self) {
        wait_for("the exit", || self.inspect("{{.State.Running}}") == "false");
        assert_ne!(self.inspect("{{.State.ExitCode}}"), "0");
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        docker(&["rm", "--force", &self.0]);
        docker(&["network", "rm", &self.0]);
    }
}

fn system() -> Option<String> {
    if engine() != "docker" {
        println!("not run: the watchdogs, which need Docker");
        return None;
    }
    Some(images::system())
}

#[test]
fn of_watchdog_is_healthy_before_its_server_listens_and_exits_with_it() {
    let Some(system) = system() else { return };
    let image = images::behind_watchdog("habits", &system, "python3 app.py", 5000, "");
    let silent = Container::run(&image, &["VERSION=1", "START_DELAY=1000"]);
    assert_eq!(silent.healthy()("0"), Some(500));
    Container::run(&image, &[]).wait_for_exit();
    for (timeout, expected) in [("exec_timeout=1s", Some(504)), ("write_timeout=1s", None)] {
        let container = Container::run(&image, &["VERSION=1", timeout]);
        let call = container.healthy();
        wait_for("the server", || call("0") == Some(200));
        assert_eq!(call("2"), expected, "{timeout}");
    }
}

#[test]
fn classic_watchdog_reaps_no_orphans() {
    let Some(system) = system() else { return };
    let image = images::build(
        "classic-habits",
        &system,
        Watchdog::Classic,
        &format!("ENV fprocess=./script.sh\n{WATCHDOG}"),
    );
    Container::run(&image, &["fprocess="]).wait_for_exit();
    let container = Container::run(&image, &["write_timeout=1s"]);
    let call = container.healthy();
    assert_eq!([call("0"), call("2")], [Some(200), None]);
    wait_for("two zombies", || {
        let states = docker(&["exec", &container.0, "sh", "-c", "cat /proc/[0-9]*/stat || true"]);
        states.matches(") Z ").count() == 2
    });
}
