//! The nodes' merged log, and the invariants that are checked on it: one leader in each term, and the same state on
//! all controllers that have applied the same entries.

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
pub(crate) struct Journal(Arc<Mutex<Seen>>);

#[derive(Default)]
pub(crate) struct Seen {
    pub(crate) now: Duration,
    /// The node whose turn it is.
    pub(crate) node: usize,
    /// The leader of each term.
    pub(crate) leaders: BTreeMap<u64, usize>,
    /// The last entry that each node has applied.
    pub(crate) applied: BTreeMap<usize, u64>,
    /// Maps an entry's index to its term, the resulting state checksum, and the node that applied it first.
    states: BTreeMap<u64, ((u64, u64), usize)>,
    lines: DefaultHasher,
    prints: bool,
}

impl Journal {
    /// Installs a new journal as the global tracing subscriber.
    pub(crate) fn begin(prints: bool) -> Self {
        let journal = Self::default();
        journal.lock().prints = prints;
        let wanted: Targets = "info,openraft=error,raft::machine=trace".parse().unwrap();
        tracing_subscriber::registry()
            .with(journal.clone())
            .with(wanted)
            .init();
        journal
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock()
    }
}

impl Seen {
    pub(crate) fn note(&mut self, what: &str) {
        (self.now, what).hash(&mut self.lines);
        if self.prints {
            println!("{:7.2} {what}", self.now.as_secs_f64());
        }
    }

    /// Returns a hash of all lines and their timestamps.
    pub(crate) fn checksum(&self) -> u64 {
        self.lines.finish()
    }

    fn leads(&mut self, term: u64) {
        let node = self.node;
        let first = *self.leaders.entry(term).or_insert(node);
        assert!(
            first == node,
            "term {term} has two leaders: nodes {first} and {node}"
        );
    }

    fn applies(&mut self, index: u64, state: (u64, u64)) {
        let node = self.node;
        self.applied.insert(node, index);
        let (theirs, first) = *self.states.entry(index).or_insert((state, node));
        assert!(
            theirs.0 == state.0,
            "entry {index}, which node {first} applied, is lost: node {node} applies another one"
        );
        assert!(
            theirs == state,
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
        let mut seen = self.lock();
        let mut line = format!("node {}: {message}", seen.node);
        for (name, value) in &fields {
            write!(line, " {name}={value}").unwrap();
        }
        seen.note(&line);
        let number = |name| fields[name].parse().unwrap();
        match message.as_str() {
            "became the leader" => seen.leads(number("term")),
            "applied entries" => seen.applies(number("index"), (number("term"), number("checksum"))),
            _ => {}
        }
    }
}
