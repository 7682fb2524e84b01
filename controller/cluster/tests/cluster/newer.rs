//! Checks how a controller handles commands and states written by a newer version. The controller ignores unknown
//! fields. Any other unknown content must cause an error that asks the user to update the node.

use std::{fs, path::Path};

use api::encoding::versioned::DecodeError;
use cluster::{Command, Outcome, State};
use serde_json::{Value, json};

use crate::{
    message_ids::without_wording,
    released::{add_unknown, containers, messages, read_back, unknown_values},
};

const RELEASED: &str = include_str!("../released/4e2c220.json");

/// The enums to which a newer version may add variants, each as a golden file name and a JSON pointer.
const EXTENSIBLE_ENUMS: [(&str, &str); 12] = [
    ("command-admit-node", "/action/admit_node/facts/engine"),
    ("command-found", "/action"),
    ("command-found", "/actor"),
    ("command-mark-node", "/action/mark_node/phase"),
    ("command-pin-image", "/action/pin_image/facts/source"),
    ("command-put-function", "/action/put_function/expect"),
    ("command-put-user", "/action/put_user/role"),
    (
        "command-replica-phases",
        "/action/replica_phases/changes/r1/phase",
    ),
    ("command-wish-controller", "/action/wish_controller/wish"),
    ("state", "/activity/0/actor"),
    ("state", "/nodes/00000000000000000000000000000001/phase"),
    ("state", "/replicas/r1/phase"),
];

pub(crate) fn read(name: &str, message: &Value) -> Result<Value, DecodeError> {
    match name.split('-').next() {
        Some("command") => read_back::<Command>(message),
        Some("outcome") => read_back::<Outcome>(message),
        Some("state") => read_back::<State>(message),
        _ => panic!("unknown type of message: {name}"),
    }
}

#[test]
fn released_commands_and_states_round_trip() {
    for (name, message) in messages(RELEASED) {
        assert_eq!(read(&name, &message).unwrap(), message, "{name}");
    }
}

/// Whether `pointer` leads to an object with fields: the message itself, a state, a command, or the body of its action.
fn has_fields(message: &Value, pointer: &str) -> bool {
    let is_object = message["body"].as_object().is_some_and(|body| body.len() > 1);
    let is_action_body = pointer
        .strip_prefix("/body/action/")
        .is_some_and(|rest| !rest.contains('/'));
    pointer.is_empty() || (pointer == "/body" && is_object) || is_action_body
}

#[test]
fn unknown_json_content_is_ignored_or_rejected_but_never_misread() {
    for (name, message) in messages(RELEASED) {
        for pointer in containers(&message) {
            let mut newer = message.clone();
            add_unknown(newer.pointer_mut(&pointer).unwrap());
            match read(&name, &newer) {
                Ok(found) => assert_eq!(found, message, "{name}{pointer}"),
                Err(error) => assert!(!has_fields(&message, &pointer), "{name}{pointer}: {error}"),
            }
        }
    }
}

#[test]
fn unknown_enum_variant_causes_an_update_required_error() {
    let messages = messages(RELEASED);
    for (name, pointer) in EXTENSIBLE_ENUMS {
        for unknown in unknown_values() {
            let mut newer = messages[name].clone();
            *newer["body"]
                .pointer_mut(pointer)
                .unwrap_or_else(|| panic!("{name} has no {pointer}")) = unknown;
            let error = read(name, &newer).expect_err(pointer);
            assert!(error.is_newer(), "{name}{pointer}: {error}");
            assert!(error.to_string().ends_with("update this node"), "{error}");
        }
    }
}

/// The golden files of commands and states that have been added, or have gained a field, since the version in
/// [`RELEASED`]. The leader writes such data only when every controller supports it. Read
/// docs/internals/decisions/0023-versions-side-by-side.md before adding an entry.
const NEW: &[&str] = &[
    // The leader checks `versions::controllers_before` before it writes any of these.
    "command-admit-node-python",
    "command-admitted",
    "command-app-allow",
    "command-app-cancel",
    "command-app-copied",
    "command-app-copy-describe",
    "command-app-copy-find",
    "command-app-copy-rescue",
    "command-app-copy-rescue-cancel",
    "command-app-copy-rescue-finish",
    "command-app-copies-age",
    "command-app-copies-give-up",
    "command-app-copies-label",
    "command-app-copies-recreate",
    "command-app-copies-thin",
    "command-app-copies-use",
    "command-app-copy",
    "command-app-incomplete-move",
    "command-app-delete-volumes",
    "command-app-forget-copies",
    "command-app-limit",
    "command-app-move",
    "command-app-names",
    "command-app-no-standby",
    "command-app-pin-images",
    "command-app-prepared",
    "command-app-put",
    "command-app-ready",
    "command-app-recover",
    "command-app-remove",
    "command-app-standby",
    "command-app-start",
    "command-app-stop",
    "command-app-update-advance",
    "command-app-right-grant",
    "command-app-right-needed",
    "command-app-update-begin",
    "command-app-update-begin-without-copy",
    "command-app-update-cancel",
    "command-app-update-forget",
    "command-app-update-healthy",
    "command-app-update-roll-back",
    "command-app-update-skip-copy",
    "command-change-namespace",
    "command-change-source",
    "command-class-approve",
    "command-class-change",
    "command-class-count-guess",
    "command-class-delete",
    "command-class-end-first-day",
    "command-class-forget-devices",
    "command-class-join",
    "command-class-join-with-pictures",
    "command-class-lock-devices",
    "command-class-merge",
    "command-class-remove",
    "command-class-rename",
    "command-class-restore",
    "command-class-save-drafts",
    "command-class-share",
    "command-class-start",
    "command-class-start-shared",
    "command-class-use-device",
    "command-data-change-files",
    "command-data-keep-files",
    "command-data-restore",
    "command-delete-keys",
    "command-deploy-source",
    "command-drain-node",
    "command-earlier-files-backup",
    "command-earlier-files-delete",
    "command-earlier-files-keep",
    "command-earlier-files-restore",
    "command-earlier-files-set-aside",
    "command-earlier-files-unsaved",
    "command-end-lesson",
    "command-exclude-volume",
    "command-fallback-judge",
    "command-fallback-keep",
    "command-found-may-rename",
    "command-https-authority",
    "command-https-given",
    "command-https-only",
    "command-join-lesson",
    "command-join-lesson-session",
    "command-note-backup",
    "command-note-packages",
    "command-open-session-client",
    "command-pause-lesson",
    "command-power",
    "command-problems-backup",
    "command-problems-confirm",
    "command-problems-heartbeat",
    "command-problems-mute",
    "command-problems-outage",
    "command-problems-receiver",
    "command-problems-record",
    "command-problems-restore",
    "command-problems-unmute",
    "command-put-function-registry-only",
    "command-put-function-schedule",
    "command-protection-function",
    "command-protection-namespace",
    "command-protection-restore",
    "command-protection-token",
    "command-retained-forget",
    "command-retained-password",
    "command-retained-remove",
    "command-put-lock",
    "command-put-namespace",
    "command-put-namespace-messages",
    "command-put-namespace-publish",
    "command-put-namespace-shares",
    "command-put-token",
    "command-put-wheel",
    "command-queue-calls",
    "command-queue-events",
    "command-put-function-events",
    "command-record-app-backup",
    "command-record-mqtt",
    "command-remove-namespace",
    "command-remove-tokens",
    "command-remove-user",
    "command-remove-wheel",
    "command-replacement-adopt",
    "command-replacement-begin",
    "command-replacement-end",
    "command-rescale",
    "command-restore",
    "command-restore-exclusions",
    "command-restore-https-only",
    "command-restore-packages",
    "command-restore-progress",
    "command-restore-settings",
    "command-rules-lift",
    "command-rules-note",
    "command-rules-remove",
    "command-rules-revoke",
    "command-retry-calls",
    "command-save-user",
    "command-exempt-from-pause",
    "command-set-gateway",
    "command-set-job-limits",
    "command-set-local-name",
    "command-set-package-index",
    "command-set-portal-name",
    "command-set-run-limits",
    "command-set-show-code",
    "command-set-sleep",
    "command-set-stick-backups",
    "command-set-time-zone",
    "command-settle-calls",
    "command-start-lesson",
    "command-take-card-password",
    "command-task-deliver",
    "command-task-exempt",
    "command-task-hand-out",
    "command-task-mark",
    "command-task-redeliver",
    "command-task-rename",
    "command-task-reset",
    "command-task-withdraw",
    "command-update-address",
    "command-update-start",
    "command-update-start-system",
    "command-update-stop",
    "command-update-turn",
    "command-compress-sources",
    "command-write-drafts",
    "command-record-progress",
    "command-review",
    "command-review-restore",
    "command-write-keys",
    "outcome-app-refused",
    "problems-outage",
    "problems-outage-status",
    "state-app-backup",
    "state-app-copies",
    "state-app-limits",
    "state-app-names",
    "state-app-updates",
    "state-apps",
    "state-apps-removed",
    "state-card-password",
    "state-class",
    "state-class-pictures",
    "state-data-files",
    "state-earlier-files",
    "state-compressed",
    "state-drafts",
    "state-progress",
    "state-review",
    "state-protection",
    "state-replacement",
    "state-retained",
    "state-exclusions",
    "state-exempt-from-pause",
    "state-fallback",
    "state-app-found-copies",
    "state-app-right",
    "state-gateway",
    "state-keys",
    "state-local-name",
    "state-packages",
    "state-people",
    "state-power",
    "state-problems",
    "state-https-only-pending",
    "state-restore-progress",
    "state-rules",
    "state-run-limits",
    "state-tasks",
    "state-tasks-exempt",
    "state-publish",
    "state-queue",
    "state-queue-2",
    "state-job-limits",
    "state-settings",
    "state-shares",
    "state-sleep",
    "state-sleep-2",
    "state-source",
    "state-sticks",
    "state-triggers",
    "state-events",
    "state-update",
    "state-update-system",
];

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the golden files are read as they are in the folder"
)]
fn replicated_data_unknown_to_a_release_is_listed_as_new() {
    let released = messages(RELEASED);
    for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")).unwrap() {
        let file = file.unwrap().path();
        let name = file.file_stem().unwrap().to_str().unwrap();
        let golden: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        // Wording does not affect compatibility, because the released version ignores message ids and shows event texts
        // verbatim.
        let is_known = released.get(name).map(without_wording) == Some(without_wording(&golden));
        assert!(is_known || NEW.contains(&name), "{name} is new");
    }
}

#[test]
fn a_refusal_for_an_unknown_reason_is_still_a_refusal() {
    for unknown in unknown_values() {
        let response = json!({"v": 1, "body": {"refused": unknown}});
        let known = json!({"v": 1, "body": {"refused": "unknown"}});
        assert_eq!(read_back::<Outcome>(&response).unwrap(), known);
    }
}
