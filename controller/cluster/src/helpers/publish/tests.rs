use std::collections::BTreeSet;

use api::ids::DEFAULT_NAMESPACE;

use super::*;
use crate::{
    access::namespaces::Namespace,
    testing::{bramble, moment},
};

fn granted(rate: u64) -> State {
    let lab = Namespace {
        publish_prefixes: BTreeSet::from(["class/ada".to_owned(), "garden".to_owned()]),
        shares: BTreeMap::from([(Resource::MqttMessages, rate)]),
        ..Namespace::default()
    };
    bramble()
        .namespace("lab", lab)
        .namespace("shop", Namespace::default())
        .build()
}

fn sent(payload: &[u8]) -> topics::Message<'_> {
    topics::Message {
        topic: "garden",
        payload,
        subscriptions: &[],
        retained: false,
    }
}

#[test]
fn namespace_can_publish_only_to_topics_with_an_allowed_prefix() {
    let state = granted(5);
    for topic in ["garden", "garden/3", "class/ada/a b/grün"] {
        assert_eq!(check(&state, "lab", topic), Ok(()));
        for other in ["shop", "unknown", DEFAULT_NAMESPACE] {
            assert!(
                check(&state, other, topic)
                    .unwrap_err()
                    .message()
                    .contains("--publish")
            );
        }
    }
    for topic in ["gardens", "class", "class/adam", "/garden", "Garden", "x/garden"] {
        assert!(
            matches!(check(&state, "lab", topic), Err(Refused::Forbidden(_))),
            "{topic}"
        );
    }
    for topic in [
        "",
        "garden/#",
        "garden/+/a",
        "garden/a+",
        "$SYS/a",
        "garden/\0",
        &"garden/".repeat(200),
    ] {
        assert!(
            matches!(check(&state, "lab", topic), Err(Refused::Topic(_))),
            "{topic}"
        );
    }
}

#[test]
fn publishing_is_rate_limited_per_namespace() {
    let (state, mut published) = (granted(5), Published::default());
    let mut count = |namespace: &str, payload: &[u8], ms| {
        let mut admit = || published.admit(&state, namespace, &sent(payload), 1, moment(ms));
        (0..1000).take_while(|_| admit().is_ok()).count()
    };
    assert_eq!(count("lab", b"on", 0), 50);
    assert_eq!(count("shop", b"on", 0), 400);
    assert_eq!(count("lab", b"on", 1000), 5);
    assert_eq!(count("lab", &vec![0; MAX_BYTES], 3_600_000), 3);
    assert!(
        published
            .admit(&granted(0), "lab", &sent(b""), 1, moment(7_200_000))
            .is_err()
    );
}

#[test]
fn call_depth_of_a_published_message_is_remembered_briefly() {
    let (state, mut published) = (granted(5), Published::default());
    for depth in [1, 2] {
        published
            .admit(&state, "lab", &sent(b"on"), depth, moment(0))
            .unwrap();
    }
    assert_eq!(published.depth(sent(b"on").digest(), moment(1000)), Some(2));
    assert_eq!(published.depth(sent(b"off").digest(), moment(1000)), None);
    assert_eq!(published.depth(sent(b"on").digest(), moment(60_000)), None);
}
