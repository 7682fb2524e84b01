//! A release before 0.8 never serves or restores a protected function, and a later one enforces the protection.

use serde_json::json;
use tests::{
    demo::{program, wait_for},
    table::{KEY, Table},
};

use super::{
    Release, is_first_release, mixed_bramble, release, released, wait_until_served,
    wait_until_served_everywhere,
};

const PASSPHRASE: &str = "green-otter-paper-violet";

#[test]
fn old_release_neither_serves_nor_restores_a_protected_function() {
    let table = mixed_bramble(program(), released());
    let admin = table.pis[0].admin();
    let mut door =
        json!({"service": "door", "image": "bramble/env:latest", "labels": {"com.openfaas.scale.min": "3"}});
    assert_eq!(admin.post_json("/system/functions", &door).status, 202);
    wait_until_served_everywhere(&table, "door");

    door["annotations"] = json!({"bramble.auth": "required"});
    let protect = || admin.send("PUT", "/system/functions", door.to_string());
    if release() >= Release::V0_8 {
        assert_eq!(protect().status, 202);
        for pi in &table.pis {
            wait_for("the Pi to admit only the admin", || {
                pi.client().get("/function/door").status == 401
                    && pi.admin().get("/function/door").status == 200
            });
        }
        return;
    }
    assert!(protect().text().contains("until these controllers are updated"));
    for node in table.pis[0].nodes().iter().filter(|node| node["leader"] != true) {
        let path = format!("/api/v1/nodes/{}/controller", node["name"].as_str().unwrap());
        assert_eq!(admin.send("PUT", &path, r#"{"wish":"excluded"}"#).status, 204);
    }
    wait_for("the released Pis to become workers", || protect().status == 202);

    for pi in &table.pis[1..] {
        wait_for("the released Pi to drop the function", || {
            pi.replicas() == 0 && pi.client().get("/function/door").status == 404
        });
        for path in ["/function/door", "/async-function/door", "/map/door"] {
            assert!(!pi.admin().post(path, "[1]").status.is_success(), "{path}");
        }
    }
    assert_eq!(table.pis[0].client().get("/function/door").status, 401);
    assert!(
        admin
            .get("/function/door")
            .text()
            .contains("Http_X_Bramble_Caller=user:admin")
    );

    // The first release has no backups.
    if !is_first_release() {
        let backup = admin.post_json("/api/v1/backup", &json!({"passphrase": PASSPHRASE}));
        let mut other = Table::new(1, KEY);
        let pi = &mut other.pis[0];
        pi.program = released();
        pi.power_on();
        pi.first_visit();
        let response = pi
            .admin()
            .with("x-bramble-passphrase", PASSPHRASE)
            .post("/api/v1/restore?confirmed=true", backup.body);
        // Versions 0.6 and 0.7 word the refusal differently.
        let text = response.text();
        assert!(response.status.is_client_error(), "{text}");
        assert!(text.contains("later version") || text.contains("newer"), "{text}");
        assert_eq!(pi.admin().get("/system/functions").json(), json!([]));
    }

    door["annotations"] = json!({"bramble.auth": "optional"});
    assert_eq!(
        admin.send("PUT", "/system/functions", door.to_string()).status,
        202
    );
    wait_until_served(&table.pis[1], "door");
}
