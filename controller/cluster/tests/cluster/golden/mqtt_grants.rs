//! Golden files for a namespace's permission to publish MQTT messages.

use api::Timestamp;
use cluster::{
    AccessAction, Command, State,
    access::{namespaces::Namespace, shares::Resource},
    state::command::Expect,
};

use super::matches_golden;

const AT: Timestamp = Timestamp::from_millis(1_795_228_830_000);

#[test]
fn mqtt_publish_permissions_match_their_golden_files() {
    let put = |namespace| {
        let (name, expect) = ("lab".to_owned(), Expect::Any);
        Command::by_user(
            "ada",
            AT,
            AccessAction::PutNamespace {
                name,
                namespace,
                expect,
            },
        )
    };
    let grant = put(Namespace {
        publish_prefixes: ["class/lab".to_owned()].into(),
        ..Namespace::default()
    });
    matches_golden("command-put-namespace-publish", &grant);
    let mut state = State::default();
    state.apply(grant);
    matches_golden("state-publish", &state);
    let share = put(Namespace {
        shares: [(Resource::MqttMessages, 20)].into(),
        ..Namespace::default()
    });
    matches_golden("command-put-namespace-messages", &share);
}
