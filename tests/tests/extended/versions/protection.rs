//! Pis on both releases enforce a function's protection.

use serde_json::json;
use tests::demo::{program, wait_for};

use super::{mixed_bramble, released, wait_until_served_everywhere};

#[test]
fn previous_release_enforces_the_protection_that_the_current_leader_sets() {
    let table = mixed_bramble(program(), released());
    let admin = table.pis[0].admin();
    let mut door =
        json!({"service": "door", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.min": "3"}});
    assert_eq!(admin.post_json("/system/functions", &door).status, 202);
    wait_until_served_everywhere(&table, "door");

    door["annotations"] = json!({"bramble.auth": "required"});
    assert_eq!(
        admin.send("PUT", "/system/functions", door.to_string()).status,
        202
    );

    for pi in &table.pis {
        wait_for("the Pi to admit only the admin", || {
            pi.client().get("/function/door").status == 401 && pi.admin().get("/function/door").status == 200
        });
    }
}
