//! Functions that are loaded and unloaded on one Pi.

use serde_json::json;
use tests::classroom::change;

use super::lab::{COUNTER, Lab, image, may_sleep, sized, source, waiting_handler};

const APP: &str = "services:
  idler:
    image: bramble/mosquitto:latest
    command: [/bin/sleep, infinity]
    stop_signal: SIGKILL
    mem_reservation: 300m
";

const FAILING: &str = "
def handle(event, context):
    raise ValueError('mistake ' + event.body.decode())
";

#[test]
fn idle_images_make_room_for_each_other_beside_an_app() {
    let lab = Lab::start(1);
    change(&lab.client, "PUT", "/api/v1/apps/idler", &json!({"compose": APP}));
    let is_running = || lab.client.get("/api/v1/apps/idler").json()["status"] == "running";
    lab.demo.wait("the app to run", is_running);
    let mut names = lab.deploy_many("image", 2, |name| sized(200, may_sleep(image(name))));
    // A call fails if a function has to be idle for a minute before it makes room.
    lab.set_gateway_timeout(45);
    lab.submit(&sized(200, may_sleep(image("extra"))));
    names.push("extra".to_owned());

    for _ in 0..2 {
        lab.call_each(&names);
    }
    let running = ["image", "extra"].map(|prefix| lab.demo.containers(prefix).concat());
    assert!(running.concat().len() <= 2, "{running:?}");
    assert!(is_running());
}

#[test]
fn handler_finishes_after_its_client_has_left() {
    let lab = Lab::start(1);
    let others = lab.deploy_many("other", 5, |name| sized(300, source(name, COUNTER)));
    lab.demo
        .deploy(sized(300, source("slow", &waiting_handler("'finished'"))));

    lab.occupy("slow").abandon();
    for _ in 0..2 {
        lab.call_each(&others);
    }
    lab.release("slow");
    lab.wait_for_state("slow", "done");

    // This function fits only if the finished handler counts as idle again.
    lab.demo.deploy(sized(600, source("large", COUNTER)));
    lab.call("large");
}

#[test]
fn log_survives_unloading_and_scaling_to_zero() {
    let lab = Lab::start(1);
    let others = lab.deploy_many("other", 5, |name| sized(500, source(name, COUNTER)));
    lab.demo.deploy(sized(500, source("failing", FAILING)));
    let follower = lab.client.follow("/system/logs?name=failing&follow=true");

    let errors = ["one", "two", "three"].map(|word| {
        assert_eq!(lab.client.post("/function/failing", word).status, 500);
        lab.call_each(&others);
        format!("ValueError: mistake {word}")
    });
    let wait_for_errors = || {
        lab.demo.wait("every error to be in the log", || {
            let log = lab.client.get("/system/logs?name=failing").text();
            errors
                .iter()
                .all(|error| log.contains(error))
                .then_some(())
                .ok_or(log)
        });
    };
    wait_for_errors();
    for error in &errors {
        assert!(follower.find(|line| line.contains(error)).is_some(), "{error}");
    }
    lab.scale_to_zero("failing");
    wait_for_errors();
    let log = lab.client.get("/system/logs?name=other1").text();
    assert!(!log.contains("mistake"), "{log}");
}

mod long {
    use super::*;

    #[test]
    fn functions_that_fit_together_stay_loaded() {
        let lab = Lab::start(1);
        let names = lab.deploy_many("counter", 6, |name| source(name, COUNTER));
        for name in &names {
            lab.scale_to_zero(name);
        }
        lab.demo.wait("only the pool to remain", || {
            lab.demo.containers("") == lab.demo.containers("sandbox-")
        });

        // A function may lend its sandbox after its first call, but not once it has been called again.
        let rounds: Vec<_> = (0..15).map(|_| lab.call_each(&names)).collect();
        assert!(
            rounds[3..].iter().flatten().all(|calls| calls != "1"),
            "{rounds:?}"
        );
    }
}
