//! Random changes of code, files and settings under steady calls, a third of them broken, while nodes restart.
//!
//! [`plan`] draws the changes, and [`ledger`] decides which responses are allowed. The seed fixes the changes and the kills,
//! but not their timing.

mod ledger;
mod plan;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use fastrand::Rng;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tests::demo::{Client, Demo};
use wait::{Check, Wait};

use crate::commands::operator::Operator;
use ledger::{Call, Ledger};
use plan::{Change, Fault, Route};

const NODES: u16 = 3;
const CALLERS_PER_NODE: usize = 2;
const CALL_PAUSE: Duration = Duration::from_millis(50);
const SHOP: &str = "/api/v1/functions/openfaas-fn/shop";

/// What the bramble has said about a change.
#[derive(Debug)]
enum Verdict {
    /// Its trial had not ended.
    Pending,
    Works,
    Fails(String),
}

/// A bramble with the function `shop`, its owner and its callers.
struct Shop {
    demo: Demo,
    operator: Operator,
    ledger: Mutex<Ledger>,
    /// A description of the first call that broke a rule.
    violation: OnceLock<String>,
    is_closed: AtomicBool,
}

/// Stops the callers, even if the test fails.
struct Closing<'a>(&'a Shop);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.is_closed.store(true, Relaxed);
        if thread::panicking() {
            eprintln!("The function: {}", self.0.describe(SHOP));
            eprintln!("Its versions: {}", self.0.describe(&format!("{SHOP}/versions")));
            for node in self.0.demo.node_names() {
                let log = fs::read_to_string(self.0.demo.node_file(&node, "log")).unwrap_or_default();
                let lines = Vec::from_iter(log.lines());
                eprintln!(
                    "── {node}\n{}",
                    lines[lines.len().saturating_sub(150)..].join("\n")
                );
            }
        }
    }
}

impl Shop {
    fn start() -> Self {
        let (demo, operator) = (
            Demo::builder().nodes(NODES).controllers(3).start(),
            Operator::new(),
        );
        operator.log_in(&demo);
        Self {
            demo,
            operator,
            ledger: Mutex::default(),
            violation: OnceLock::new(),
            is_closed: AtomicBool::new(false),
        }
    }

    /// Calls the function until the test ends. Gateways repeat a GET whose connection breaks, but not a POST.
    fn keep_calling(&self, node: &str, client: &Client) {
        for method in ["GET", "POST"].into_iter().cycle() {
            if self.is_closed.load(Relaxed) || self.violation.get().is_some() {
                return;
            }
            let oldest_allowed = self.ledger.lock().oldest_allowed;
            let call = Call {
                node,
                started: Instant::now(),
                oldest_allowed,
                response: client.try_send(method, "/function/shop", ""),
            };
            let result = self.ledger.lock().judge(&call, Instant::now());
            if let Err(rule) = result {
                eprintln!("A call has broken a rule: {rule}");
                let id = call
                    .response
                    .as_ref()
                    .map_or("", |response| response.header("x-call-id"));
                _ = self.violation.set(format!(
                    "{rule}\n{method} {call:?}\nIts error: {}\nThe function at that time: {}",
                    self.describe(&format!("{SHOP}/errors/{id}")),
                    self.describe(SHOP)
                ));
            }
            thread::sleep(CALL_PAUSE);
        }
    }

    fn describe(&self, path: &str) -> String {
        let response = self.demo.client().try_send("GET", path, "");
        response.map_or_else(|| "no response".to_owned(), |response| response.text())
    }

    fn assert_no_violation(&self) {
        if let Some(violation) = self.violation.get() {
            panic!("{violation}");
        }
    }

    /// Waits until `check` succeeds, unless a call breaks a rule first.
    #[track_caller]
    fn wait<C: Check>(&self, what: &str, mut check: impl FnMut() -> C) -> C::Value {
        Wait::up_to(3 * wait::LIMIT).until(what, || {
            self.assert_no_violation();
            check()
        })
    }

    /// Returns the leader's response, because another node's copy may be out of date.
    fn read(&self, path: &str) -> Value {
        self.wait(path, || {
            let response = self.demo.client().try_send("GET", path, "")?;
            (response.status == 200 && response.header("x-bramble-stale").is_empty()).then(|| response.json())
        })
    }

    /// Waits until all nodes vote, and returns the leader's name.
    fn leader(&self) -> String {
        self.wait("all nodes to vote", || {
            let nodes = self.read("/api/v1/nodes");
            let nodes = nodes.as_array()?;
            let voters = nodes
                .iter()
                .filter(|node| node["votes"] == true && node["phase"] == "up");
            let leader = nodes.iter().find(|node| node["leader"] == true)?["name"].as_str()?;
            (voters.count() == usize::from(NODES)).then(|| leader.to_owned())
        })
    }

    /// Runs a command. Returns an error if it was interrupted before it had a verdict, for example by an election.
    fn command(&self, line: &str, change: &Change) -> Result<Verdict, String> {
        let result = self.operator.run(line);
        let output = format!("{}{}", result.out, result.err);
        let has_timed_out = result.err.contains("is not ready after");
        let refusals = ["does not work", "cannot start", Fault::TooLarge.explanation()];
        if result.code == 0 {
            self.ledger.lock().oldest_allowed = change.number;
            Ok(Verdict::Works)
        } else if has_timed_out && change.is_hurried {
            Ok(Verdict::Pending)
        } else if has_timed_out || refusals.iter().any(|text| result.err.contains(text)) {
            Ok(Verdict::Fails(output))
        } else {
            Err(output)
        }
    }

    /// Sends a request, which does not wait for the trial. Returns an error if it was interrupted.
    fn request(&self, method: &str, path: &str, body: &Value) -> Result<Verdict, String> {
        let response = self.demo.client().try_send(method, path, body.to_string());
        let response = response.ok_or("no response")?;
        if response.status.is_server_error() {
            return Err(response.text());
        }
        assert!(response.status.is_success(), "{method} {path}: {response:?}");
        Ok(Verdict::Pending)
    }

    /// Makes one attempt at a change. `numbers` has the version number of each earlier change.
    fn send(&self, change: &Change, numbers: &[u64]) -> Result<Verdict, String> {
        let variable = change.version.variable();
        match change.route {
            Route::Up => {
                change.version.write(&self.operator.home.path().join("shop"));
                let scale =
                    format!("--label com.openfaas.scale.min={NODES} --label com.openfaas.scale.max={NODES}");
                let timeout = if change.is_hurried { "--timeout 0" } else { "" };
                self.command(
                    &format!("up shop --env STAMP={variable} {scale} {timeout}"),
                    change,
                )
            }
            Route::Rollback(to) => self.command(&format!("rollback shop {}", numbers[to]), change),
            Route::Save => self.request(
                "PUT",
                &format!("{SHOP}/source"),
                &json!({"files": change.version.code()}),
            ),
            Route::Patch => self.request("PATCH", SHOP, &json!({"envVars": {"STAMP": variable}})),
        }
    }

    /// Makes a change, and checks the verdict on it.
    fn deploy(&self, change: &Change, numbers: &[u64]) -> Verdict {
        eprintln!("{change:?}");
        self.ledger.lock().announce(change);
        let mut verdict = self.wait("the change to be accepted", || {
            let result = self.send(change, numbers);
            result.inspect_err(|error| eprintln!("Interrupted: {error}"))
        });
        if matches!(verdict, Verdict::Pending) && !change.is_hurried {
            verdict = self.wait("the trial to end", || {
                let trial = self.read(SHOP)["trial"].take();
                match trial["result"].as_str() {
                    Some("passed") => Ok(Verdict::Works),
                    Some("failed") => Ok(Verdict::Fails(trial.to_string())),
                    _ => Err(trial.to_string()),
                }
            });
        }
        let is_right = match (&verdict, change.version.fault) {
            (Verdict::Pending, _) | (Verdict::Works, None) => true,
            (Verdict::Fails(text), Some(fault)) => text.contains(fault.explanation()),
            _ => false,
        };
        assert!(is_right, "wrong verdict on {change:?}: {verdict:?}");
        verdict
    }

    /// Lets callers meet the result of a change before the next one replaces it.
    fn wait_for_calls(&self, change: &Change) {
        let served = || self.ledger.lock().served.values().sum::<usize>();
        let enough = served() + 2 * CALLERS_PER_NODE * usize::from(NODES);
        self.wait("more calls", || served() >= enough);
        if change.version.fault.is_none() {
            self.wait("the new version to respond", || {
                self.ledger.lock().seen.contains(&change.number)
            });
        }
    }

    /// Kills a node after `delay`.
    fn kill(&self, node: &str, delay: Duration) {
        thread::sleep(delay);
        eprintln!("Killing {node}");
        self.ledger.lock().begin_outage(node);
        self.demo.plug("unplug", node);
    }

    fn restart(&self, node: &str) {
        eprintln!("Restarting {node}");
        self.ledger.lock().plug_in(Instant::now());
        self.demo.plug("plug", node);
    }

    fn wait_for_restarts(&self, count: usize) {
        self.wait("the killed node to serve calls", || {
            self.ledger.lock().ended_outages() == count
        });
    }
}

/// Returns what identifies the function's containers, if each node has one with the latest settings. The leader then has
/// no reason to move any.
fn settled_replicas(function: &Value) -> Option<BTreeSet<String>> {
    let mut replicas = BTreeMap::new();
    for replica in function["placements"].as_array()? {
        let identity = json!([replica["replica"], replica["address"], replica["restarts"]]);
        let is_current = replica["phase"] == "ready" && replica["version"] == function["version"];
        if !is_current
            || replicas
                .insert(replica["node"].as_str()?, identity.to_string())
                .is_some()
        {
            return None;
        }
    }
    (replicas.len() == usize::from(NODES)).then(|| replicas.into_values().collect())
}

/// Makes the changes of `plan` after its first, and kills a node at regular intervals: the leader, then another one.
fn make_changes(shop: &Shop, plan: &[Change], kills: usize, rng: &mut Rng) {
    let latest_number = |function: &Value| function["trial"]["latest"].as_u64().unwrap();
    let mut numbers = vec![latest_number(&shop.read(SHOP))];
    let mut latest = plan[0].version;
    let (mut killed, mut rejected, mut kept_replicas) = (0, 0, 0);
    // The node that is off, and the change after which it starts again.
    let mut off: Option<(String, usize)> = None;
    let interval = (plan.len() - 1) / kills;
    for change in &plan[1..] {
        let mut kill = None;
        if killed < kills && change.number % interval == interval / 2 {
            shop.wait_for_restarts(killed);
            let leader = shop.leader();
            let mut nodes = shop.demo.node_names();
            nodes.retain(|node| (*node == leader) == killed.is_multiple_of(2));
            let node = nodes.swap_remove(rng.usize(..nodes.len()));
            kill = Some((node.clone(), Duration::from_millis(rng.u64(..1000))));
            off = Some((node, change.number + rng.usize(..3)));
            killed += 1;
        }
        let is_calm = shop.ledger.lock().ended_outages() == killed;
        let before = shop.read(SHOP);
        let verdict = thread::scope(|scope| {
            if let Some((node, delay)) = kill {
                scope.spawn(move || shop.kill(&node, delay));
            }
            shop.deploy(change, &numbers)
        });
        if !change.is_hurried {
            shop.wait_for_calls(change);
        }
        rejected += usize::from(matches!(verdict, Verdict::Fails(_)));

        let after = shop.read(SHOP);
        numbers.push(latest_number(&after));
        if change.version.fault == Some(Fault::TooLarge) {
            assert_eq!(latest_number(&after), latest_number(&before), "{change:?}");
        } else {
            assert_ne!(latest_number(&after), latest_number(&before), "{change:?}");
            if is_calm
                && change.version.variable() == latest.variable()
                && let Some(replicas) = settled_replicas(&before)
            {
                assert_eq!(
                    settled_replicas(&after),
                    Some(replicas),
                    "{change:?} restarted a replica"
                );
                kept_replicas += 1;
            }
            latest = change.version;
        }
        if let Some((node, _)) = off.take_if(|(_, last)| *last == change.number) {
            shop.restart(&node);
        }
    }
    shop.wait_for_restarts(kills);
    eprintln!("{rejected} changes were rejected, and {kept_replicas} were seen to keep their replicas.");
    assert!(rejected >= plan.len() / 5 && kept_replicas > 0);
}

fn deploy_under_steady_calls(changes: usize, kills: usize) {
    for seed in fixtures::seeds(1) {
        eprintln!("To repeat these changes, set BRAMBLE_SIM_SEED={seed}.");
        let mut rng = Rng::with_seed(seed);
        let plan = plan::draw(changes, &mut rng);
        let shop = &Shop::start();
        thread::scope(|scope| {
            let _closing = Closing(shop);
            shop.leader();
            shop.deploy(&plan[0], &[]);
            shop.wait("a replica on each node", || settled_replicas(&shop.read(SHOP)));
            for node in shop.demo.node_names() {
                shop.wait("the node to know the function", || {
                    shop.demo.node_visitor(&node).get("/function/shop").status == 200
                });
                for _ in 0..CALLERS_PER_NODE {
                    let (client, node) = (shop.demo.node_visitor(&node), node.clone());
                    scope.spawn(move || shop.keep_calling(&node, &client));
                }
            }
            make_changes(shop, &plan, kills, &mut rng);
        });
        shop.assert_no_violation();
        let ledger = shop.ledger.lock();
        let (served, versions) = (&ledger.served, ledger.seen.len());
        eprintln!(
            "Served {served:?} by {versions} versions, and excused {} calls.",
            ledger.excused
        );
        assert!(served.len() == usize::from(NODES) && served.values().all(|calls| *calls >= changes));
        assert!(versions >= changes / 3);
    }
}

#[test]
fn only_working_versions_respond_during_18_changes_and_a_restart() {
    deploy_under_steady_calls(18, 1);
}

mod long {
    #[test]
    fn only_working_versions_respond_during_200_changes_and_12_restarts() {
        super::deploy_under_steady_calls(200, 12);
    }
}
