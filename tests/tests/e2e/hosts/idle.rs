//! Writes to the SD cards of an idle bramble.

use std::time::Duration;

use super::{SOON, bramble};

#[test]
fn nodes_of_an_idle_bramble_write_nothing_to_their_cards() {
    let Some(lan) = bramble(4) else { return };
    let leader = lan.wait_for_controllers(3, SOON);
    assert!(
        lan.hosts[leader].written_bytes() > 0,
        "founding a bramble writes, and that is counted here"
    );
    // The newest controller may still be copying the state.
    lan.wait("the writes to end", SOON, |lan| {
        lan.written_while_idle(Duration::from_secs(10)) == [0; 4]
    });
    assert_eq!(lan.written_while_idle(Duration::from_secs(20)), [0; 4]);
}
