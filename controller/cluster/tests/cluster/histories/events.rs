//! Generates the events of a random history.

use proptest::prelude::*;

/// One event in a random history.
#[derive(Clone, Debug)]
pub(super) enum Event {
    Admit {
        node: u8,
        mib: u32,
    },
    Shrink {
        node: u8,
        mib: u32,
    },
    Mark {
        node: u8,
        up: bool,
    },
    Cordon {
        node: u8,
        cordoned: bool,
    },
    /// Drains a node or shuts it down.
    Empty {
        node: u8,
        off: bool,
    },
    Remove {
        node: u8,
    },
    Put {
        function: u8,
        mib: u32,
        min: Option<u32>,
    },
    /// Deploys a function with source code, or changes only its code.
    Write {
        function: u8,
        mib: Option<u32>,
        text: u8,
    },
    Scale {
        function: u8,
        replicas: u32,
    },
    RemoveFunction {
        function: u8,
    },
    /// Changes the quota and egress of one of the two namespaces.
    Limit {
        function: u8,
        replicas: Option<u32>,
        mib: Option<u32>,
        egress: &'static str,
        /// Whether to apply the change immediately.
        at_once: bool,
    },
    /// Pauses or resumes the lesson that the pupil's function belongs to.
    Pause {
        paused: bool,
    },
    /// The leader computes a plan. Its actions stay pending until `Arrive` events apply them.
    Plan {
        waiting: Option<u8>,
    },
    /// One of the pending actions is applied, not necessarily the oldest.
    Arrive {
        which: u8,
    },
    /// A node reports new phases for some replicas, and optionally that its draining replicas are gone.
    Report {
        node: u8,
        phases: Vec<u8>,
        gone: bool,
    },
}

pub(super) fn events() -> impl Strategy<Value = Event> {
    let node = 0..5_u8;
    let function = 0..4_u8;
    prop_oneof![
        2 => (node.clone(), 200..1000_u32).prop_map(|(node, mib)| Event::Admit { node, mib }),
        1 => (node.clone(), 150..1000_u32).prop_map(|(node, mib)| Event::Shrink { node, mib }),
        3 => (node.clone(), any::<bool>()).prop_map(|(node, up)| Event::Mark { node, up }),
        1 => (node.clone(), any::<bool>()).prop_map(|(node, cordoned)| Event::Cordon { node, cordoned }),
        1 => (node.clone(), any::<bool>()).prop_map(|(node, off)| Event::Empty { node, off }),
        1 => node.clone().prop_map(|node| Event::Remove { node }),
        3 => (function.clone(), 1..300_u32, proptest::option::of(0..4_u32))
            .prop_map(|(function, mib, min)| Event::Put { function, mib, min }),
        4 => (function.clone(), proptest::option::of(60..62_u32), 0..3_u8)
            .prop_map(|(function, mib, text)| Event::Write { function, mib, text }),
        3 => (function.clone(), 0..9_u32).prop_map(|(function, replicas)| Event::Scale { function, replicas }),
        1 => function.clone().prop_map(|function| Event::RemoveFunction { function }),
        2 => (
            function.clone(),
            proptest::option::of(0..9_u32),
            proptest::option::of(0..900_u32),
            prop::sample::select(vec!["none", "lan", "internet,lan"]),
            any::<bool>(),
        )
            .prop_map(|(function, replicas, mib, egress, at_once)| {
                Event::Limit { function, replicas, mib, egress, at_once }
            }),
        1 => any::<bool>().prop_map(|paused| Event::Pause { paused }),
        8 => proptest::option::of(function).prop_map(|waiting| Event::Plan { waiting }),
        12 => any::<u8>().prop_map(|which| Event::Arrive { which }),
        8 => (node, proptest::collection::vec(any::<u8>(), 0..8), any::<bool>())
            .prop_map(|(node, phases, gone)| Event::Report { node, phases, gone }),
    ]
}
