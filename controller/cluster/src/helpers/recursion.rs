//! Decides when to cancel a recursion that branches without end.
//!
//! The depth limit alone would allow a million calls from a function that calls itself four times. A *tree* is a nested
//! call of depth 1 and all calls below it. Only its *recursive* calls matter here: those to a function that is already
//! among their callers. When a tree grows wide, one branch goes ahead, and the tree is cancelled if that branch fails
//! at a limit. A program that catches the error does not fail, so it cancels nothing.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use api::{Message, message};

use super::MAX_DEPTH;

/// The request header with a tree's secret id, followed by a digest of each caller's name.
pub const CHAIN: &str = "x-bramble-chain";

/// The start of the errors for the depth limit and for a cancelled tree.
const TOO_DEEP: &str = "functions have called or triggered each other";

/// Parts of the errors with which a program fails at the limit on calls, open files, threads or processes.
const TOO_WIDE: [&str; 6] = [
    "failed with status 429",
    "Too many open files",
    "(os error 24)",
    "can't start new thread",
    "Resource temporarily unavailable",
    "Cannot fork",
];

/// What follows the function's name in an error that a gateway has hidden, such as one from another namespace.
const HIDDEN: &str = "failed; only its owner can see why";

/// Whether `error` may come from one of the limits in [`TOO_WIDE`]. A hidden error can come from any limit.
fn may_be_limit(error: &str) -> bool {
    TOO_WIDE.iter().any(|part| error.contains(part))
        || error
            .split_once(' ')
            .is_some_and(|(_, rest)| rest.starts_with(HIDDEN))
}

/// The position of a nested call in its tree.
#[derive(Debug)]
pub struct Chain {
    /// The tree's id.
    pub tree: u64,
    callers: Vec<u64>,
}

impl Chain {
    /// Adds `caller` to the chain in its [`CHAIN`] header. Without a valid one, the call starts the tree `new_tree`.
    pub fn extend(header: &str, caller: &str, new_tree: u64) -> Self {
        let mut numbers = header
            .split(' ')
            .map_while(|word| u64::from_str_radix(word, 16).ok());
        let mut chain = Self {
            tree: numbers.next().unwrap_or(new_tree),
            callers: numbers.take(MAX_DEPTH.into()).collect(),
        };
        if !chain.contains(caller) {
            chain.callers.push(chain.digest(caller));
        }
        chain
    }

    /// Whether `function` is among the callers.
    pub fn contains(&self, function: &str) -> bool {
        self.callers.contains(&self.digest(function))
    }

    /// Returns the value of the [`CHAIN`] header.
    pub fn header(&self) -> String {
        let numbers = [&self.tree].into_iter().chain(&self.callers);
        let words: Vec<String> = numbers.map(|number| format!("{number:x}")).collect();
        words.join(" ")
    }

    fn digest(&self, function: &str) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.tree, function).hash(&mut hasher);
        hasher.finish()
    }
}

/// The recursive calls that one tree makes from one node.
#[derive(Debug, Default)]
pub struct Tree {
    open: u32,
    deepest: u8,
    /// Whether a call has returned without reaching a limit, which shows that the recursion can end.
    has_returned: bool,
    is_cancelled: bool,
}

impl Tree {
    /// Counts a call until [`Self::leave`]. Returns whether it goes ahead, because it is the deepest so far.
    pub fn enter(&mut self, depth: u8) -> bool {
        self.open += 1;
        let is_ahead = depth > self.deepest;
        self.deepest = self.deepest.max(depth);
        is_ahead
    }

    /// Stops counting a call.
    pub fn leave(&mut self) {
        self.open -= 1;
    }

    /// Whether the tree is wide and shows no sign of ending, so that calls should wait for the branch that is ahead.
    pub fn is_suspect(&self) -> bool {
        self.is_wide() && !self.has_returned && !self.is_cancelled
    }

    /// Whether the tree's recursive calls are refused.
    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    /// Records the end of a call at `depth`, with the text of its error if it failed.
    pub fn record(&mut self, depth: u8, error: Option<&str>) {
        let is_too_deep = |text: &str| depth >= MAX_DEPTH || text.contains(TOO_DEEP);
        // A recursion that can end may recover from the other limits, for example by retrying.
        let is_too_wide = |text: &str| !self.has_returned && may_be_limit(text);
        if error.is_some_and(|text| is_too_deep(text) || is_too_wide(text)) {
            self.is_cancelled |= self.is_wide();
            self.deepest = 0;
        } else {
            self.has_returned = true;
        }
    }

    /// Records that time is running out. Callers can fill all of a replica's places before any reaches the depth limit.
    pub fn expire(&mut self) {
        self.is_cancelled |= self.is_suspect();
    }

    /// Whether more calls are open than a single branch can have. A single branch unwinds by itself.
    fn is_wide(&self) -> bool {
        self.open > u32::from(MAX_DEPTH)
    }
}

/// Returns the error for a call in a cancelled tree. The runtimes recognise its first words, and pass it on.
pub fn cancelled(function: &str) -> Message {
    message!(
        "helpers.recursion-cancelled",
        "functions have called or triggered each other too often: `{function}` calls itself, so the remaining calls \
         were cancelled; check that the recursion ends, or make fewer calls at once",
        function
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree_with(calls: u8) -> Tree {
        let mut tree = Tree::default();
        for call in 0..calls {
            assert_eq!(tree.enter(2), call == 0);
        }
        tree
    }

    #[test]
    fn chain_keeps_its_tree_and_reveals_mutual_recursion() {
        let first = Chain::extend("nonsense", "ping", 7);
        assert!(!first.contains("pong"));
        let second = Chain::extend(&first.header(), "pong", 8);
        assert!(second.tree == 7 && second.contains("ping"));
    }

    #[test]
    fn only_a_wide_tree_that_fails_at_a_limit_is_cancelled() {
        let passed_on = cancelled("tree").to_string();
        for (calls, depth, error, expected) in [
            (11, 10, Some(""), true),
            (11, 3, Some(passed_on.as_str()), true),
            (11, 3, Some("[Errno 24] Too many open files"), true),
            (11, 3, Some("pong failed; only its owner can see why"), true),
            (
                11,
                3,
                Some("line 2: dice failed; only its owner can see why"),
                false,
            ),
            (11, 3, Some("division by zero"), false),
            (11, 10, None, false),
            (10, 10, Some(""), false),
        ] {
            let mut tree = tree_with(calls);
            tree.record(depth, error);
            assert_eq!(tree.is_cancelled(), expected, "{calls} {depth} {error:?}");
        }
    }

    #[test]
    fn recursion_that_has_returned_is_cancelled_only_for_its_depth() {
        let mut stuck = tree_with(50);
        stuck.expire();
        assert!(stuck.is_cancelled());
        let mut finite = tree_with(50);
        finite.record(4, None);
        finite.record(3, Some("Too many open files"));
        finite.expire();
        assert!(!finite.is_cancelled() && !finite.is_suspect());
    }
}
