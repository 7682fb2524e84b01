//! Pis that start behind a switch that blocks traffic for 45 s.

use std::time::Duration;

use tests::hosts::BlockedStart;

const START: BlockedStart = BlockedStart {
    hosts: 4,
    block: Duration::from_secs(45),
    early_user: false,
    late_leases: false,
    power_cut: false,
};

#[test]
fn unused_brambles_merge_once_they_can_reach_each_other() {
    START.check();
}

#[test]
fn merge_over_link_local_addresses_preserves_user_changes() {
    BlockedStart {
        early_user: true,
        late_leases: true,
        ..START
    }
    .check();
}

#[test]
fn merging_of_brambles_resumes_after_a_power_cut() {
    BlockedStart {
        power_cut: true,
        ..START
    }
    .check();
}
