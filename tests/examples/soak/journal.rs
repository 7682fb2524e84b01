//! Merges the nodes' log output and checks two invariants on it: each Raft term has only one leader, and controllers
//! that have applied the same entries have the same state.

use std::{
    collections::BTreeMap,
    fmt::{self, Write},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tracing::{Event, Subscriber, field::Field};
use tracing_subscriber::{
    Layer,
    filter::Targets,
    layer::{Context, SubscriberExt},
    util::SubscriberInitExt,
};

/// A handle to the merged log. Clones share its state.
#[derive(Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<JournalState>>);

#[derive(Default)]
pub(crate) struct JournalState {
    pub(crate) now: Duration,
    /// The index of the node that the simulator is currently running.
    pub(crate) node: usize,
    /// The leader of each term.
    pub(crate) leaders: BTreeMap<u64, usize>,
    /// The index of the last Raft log entry that each node has applied.
    pub(crate) applied: BTreeMap<usize, u64>,
    /// Maps an entry's index to its term, the resulting state checksum, and the node that applied it first.
    states: BTreeMap<u64, ((u64, u64), usize)>,
    lines: DefaultHasher,
    verbose: bool,
}

impl Journal {
    /// Installs a new journal as the global tracing subscriber.
    pub(crate) fn install(verbose: bool) -> Self {
        let journal = Self::default();
        journal.lock().verbose = verbose;
        let filter: Targets = "info,openraft=error,raft::machine=trace".parse().unwrap();
        tracing_subscriber::registry()
            .with(journal.clone())
            .with(filter)
            .init();
        journal
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, JournalState> {
        self.0.lock()
    }
}

impl JournalState {
    pub(crate) fn note(&mut self, line: &str) {
        (self.now, line).hash(&mut self.lines);
        if self.verbose {
            println!("{:7.2} {line}", self.now.as_secs_f64());
        }
    }

    /// Returns a hash of all lines and their timestamps.
    pub(crate) fn checksum(&self) -> u64 {
        self.lines.finish()
    }

    fn record_leader(&mut self, term: u64) {
        let node = self.node;
        let first = *self.leaders.entry(term).or_insert(node);
        assert!(
            first == node,
            "term {term} has two leaders: nodes {first} and {node}"
        );
    }

    fn record_applied(&mut self, index: u64, state: (u64, u64)) {
        let node = self.node;
        self.applied.insert(node, index);
        let (expected, first) = *self.states.entry(index).or_insert((state, node));
        assert!(
            expected.0 == state.0,
            "entry {index}, which node {first} applied, is lost: node {node} applies another one"
        );
        assert!(
            expected == state,
            "the states of nodes {first} and {node} differ after entry {index}"
        );
    }
}

impl<S: Subscriber> Layer<S> for Journal {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut fields = BTreeMap::new();
        event.record(&mut |name: &Field, value: &dyn fmt::Debug| {
            fields.insert(name.name(), format!("{value:?}"));
        });
        let message = fields.remove("message").unwrap_or_default();
        let mut state = self.lock();
        let mut line = format!("node {}: {message}", state.node);
        for (name, value) in &fields {
            write!(line, " {name}={value}").unwrap();
        }
        state.note(&line);
        let number = |name| fields[name].parse().unwrap();
        match message.as_str() {
            "became the leader" => state.record_leader(number("term")),
            "applied entries" => state.record_applied(number("index"), (number("term"), number("checksum"))),
            _ => {}
        }
    }
}
