//! Measures how the sync of a large image delays other work on a slow card.

use std::{
    path::Path,
    thread,
    time::{Duration, Instant},
};

use serde_json::json;
use tests::{demo::TestResponse, hosts::BLKIO};

use super::site::Site;
use crate::images::archive::two_layers;

#[test]
fn changes_and_calls_succeed_while_a_large_image_is_synced() {
    let Some(site) = Site::start(1) else { return };
    site.push(&two_layers("page:1", "whole", 1));
    site.deploy_image("page", "page:1");
    site.responds("page", "whole");
    let is_slow = Path::new(BLKIO).exists();
    site.rack.pis[0].drive.throttle(is_slow);
    let (large, client, started) = (
        two_layers("large:1", "large", 75_000_000),
        site.client(),
        Instant::now(),
    );
    thread::scope(|scope| {
        let push = scope.spawn(|| client.post("/api/v1/images", large));
        let mut longest = [Duration::ZERO; 2];
        for round in (0..).take_while(|_| !push.is_finished()) {
            let secret = json!({"name": format!("secret-{}", round % 2), "value": format!("{round}")});
            let method = if round < 2 { "POST" } else { "PUT" };
            let change = || client.send(method, "/system/secrets", secret.to_string());
            let requests: [&dyn Fn() -> TestResponse; 2] = [&change, &|| client.get("/function/page")];
            for (request, longest) in requests.iter().zip(&mut longest) {
                let sent = Instant::now();
                let response = request();
                assert!(response.status.is_success(), "{}", response.text());
                *longest = sent.elapsed().max(*longest);
            }
        }
        assert!(push.join().unwrap().status.is_success());
        println!(
            "throttled: {is_slow}; push: {:.1?}; longest change and call: {longest:.2?}",
            started.elapsed()
        );
    });
}
