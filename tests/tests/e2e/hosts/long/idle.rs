//! Tests that an idle bramble does not write to its SD cards.

use std::time::Duration;

use crate::hosts::{TIMEOUT, start_bramble};

#[test]
fn nodes_of_an_idle_bramble_write_nothing_to_their_cards() {
    let Some(lan) = start_bramble(4) else { return };
    let leader = lan.wait_for_controllers(3, TIMEOUT);
    assert!(
        lan.hosts[leader].written_bytes() > 0,
        "the writes during founding were counted"
    );
    // The newest controller may still be copying the state.
    lan.wait("the writes to end", TIMEOUT, |lan| {
        lan.written_while_idle(Duration::from_secs(10)) == [0; 4]
    });
    assert_eq!(lan.written_while_idle(Duration::from_secs(20)), [0; 4]);
}
