//! Every constant of the memory policy, with its reason.

use std::time::Duration;

use crate::Memory;

// Loading and unloading

/// The number of replicas that load at once. A Pi has four cores.
pub const CONCURRENT_LOADS: usize = 4;

/// A load or an unload that has taken this long is probably waiting for a download or a stuck program, so other
/// replicas no longer wait for it.
pub const SLOW_STEP: Duration = Duration::from_secs(3);

/// How long a call waits for running work to end before something more costly is done for it, such as creating a
/// container or moving its replica to another node. Most calls end sooner.
pub const PATIENCE: Duration = Duration::from_millis(500);

/// The time for a change to take effect. A new replica's first call arrives within it, and a node that has loaded
/// nothing for this long has processor time to spare for its pools.
pub const SETTLE: Duration = Duration::from_secs(1);

/// The idle time after which a replica is frozen. It leaves time for work that continues after a response.
pub const FREEZE_AFTER: Duration = Duration::from_secs(30);

/// The time between measurements of memory, plus a margin. A decision that depends on a new measurement waits this
/// long.
pub const MEASURED_AFTER: Duration = Duration::from_secs(4);

/// The longest that an old version's calls wait for an update that has its memory. It leaves them almost half of their
/// time for the old version to load again.
pub const HANDOVER: Duration = Duration::from_secs(30);

/// Nested calls may exceed a node's capacity by that capacity divided by this number. On a 1 GB Pi, that is three
/// Python functions, and less than half of the memory that is set aside for the system.
pub const NESTED_DIVISOR: u64 = 8;

// Measured memory

/// The time between measurements of the replicas that have calls. Scaling out takes about as long.
pub const PEAK_CHECK: Duration = Duration::from_secs(1);

/// A peak is remembered while its function is called for at least this long, and at most twice as long. Between calls, a
/// reservation keeps it for exactly this long.
pub const PEAK_WINDOW: Duration = Duration::from_secs(300);

/// The leader releases a reservation's peak once no node has reported it for this long. Each node reports several times
/// within it.
pub const REPORTED_PEAK_WINDOW: Duration = Duration::from_secs(30);

/// Peaks are rounded up to a multiple of this, so that noise changes no decision.
pub const PEAK_STEP: Memory = Memory::from_mib(4);

/// Replicas leave a node only once they exceed its capacity by that capacity divided by this number. New ones must fit
/// without that margin, so they do not come straight back.
pub const CROWDED_DIVISOR: u64 = 16;

/// After the kernel has killed a replica, the node gives up the memory in use divided by this number.
pub const SHED_DIVISOR: u64 = 4;

/// The time that replicas take to leave a node after a kill. Calls avoid the node for that long, and further kills shed
/// no more.
pub const SHEDDING_TIME: Duration = Duration::from_secs(10);

// Sandboxes

/// A function stays popular for this long after a call, and a recycled sandbox waits as long for its namespace's next
/// function.
pub const IN_USE: Duration = Duration::from_secs(15);

/// The number of calls in close succession that makes a function popular on a full node. Fewer are often a
/// coincidence, and each mistake costs a container.
pub const POPULAR_CALLS: u64 = 7;

/// The memory that must be free before a parent interpreter is started. One that has imported the whole kit is smaller.
pub const PARENT_MEMORY: Memory = Memory::from_mib(64);

// Calls

/// The time between checks on a handler whose client has left. Its memory is then released well within [`PATIENCE`].
pub const HANDLER_POLL: Duration = Duration::from_millis(200);

/// The number of functions that can wait to start before any call is refused. That allows for a whole class.
pub const BACKLOG_FLOOR: usize = 32;

/// The period over which a backlog's progress is measured before it refuses calls. Bursts and elections end sooner.
pub const BACKLOG_WINDOW: Duration = Duration::from_secs(15);

/// The number of functions that a gateway asks the leader to place at once. More than two classes' worth is a flood.
pub const PLACEMENT_BURST: usize = 2 * BACKLOG_FLOOR;

/// The same number during a flood. It keeps a Pi loading without swamping the leader, and namespaces share it.
pub const PLACEMENTS_IN_FLOOD: usize = 2 * CONCURRENT_LOADS;

// The engine

/// The time between pings while a call or a step is waiting, and between measurements while a nested call lacks
/// memory. It is a small part of the two seconds within which a call should be served.
pub const BUSY_CHECK: Duration = Duration::from_millis(250);

/// The time between pings while nothing is waiting. Each one costs an idle Pi some processor time.
pub const IDLE_CHECK: Duration = Duration::from_secs(10);

/// An engine that takes this long to answer a ping is late. Waiting calls can then still move within two seconds.
pub const ENGINE_LATE: Duration = Duration::from_secs(1);

/// An engine that takes this long to answer a ping is hung. Even an overloaded Pi answers sooner.
pub const ENGINE_HUNG: Duration = Duration::from_secs(10);

/// If no container has started for this long although one should have, a trial container tests the engine. It is less
/// than [`ENGINE_HUNG`], after which the start may be cancelled.
pub const START_OVERDUE: Duration = Duration::from_secs(8);

/// An engine's starts hang if its trial container has not started after this long, and no other either. Calls that move
/// then still have half of their time.
pub const TRIAL_HUNG: Duration = Duration::from_secs(20);

/// Neither of those two limits is shorter than the slowest recent start times this number, which allows for slow cards.
pub const SLOW_START_FACTOR: u32 = 3;

// Placement

/// The number of cached replicas that a node accepts. Each one lengthens its reports and orders, even while unloaded.
pub const SLOTS: u64 = 400;

/// The code, data and secrets of unloaded replicas stay in memory. They may fill a node's capacity divided by this
/// number, which is a quarter of the memory that a 1 GB Pi sets aside for the system.
pub const FILES_DIVISOR: u64 = 16;

/// A node's slots and file budget divided by this number are kept for small users, so that no namespace can take all.
pub const KEPT_DIVISOR: u64 = 8;

/// The number of namespaces that the kept part is meant for. A small user needs no more than one such share.
pub const KEPT_SHARES: u64 = 10;

/// A cache is much fuller than another if it has twice the load plus this many thousandths. The margin keeps the first
/// few functions of a namespace together.
pub const LOAD_MARGIN: u64 = 100;

/// Functions that have been idle this long are the first to give up their place on a node, and the only ones that do so
/// for a replica that no call is waiting for. It is also the longest that a call waits for its namespace's quota.
pub const MAKE_WAY_AFTER: Duration = Duration::from_secs(10);

/// How long calls wait for an engine that is down, if no other node can take them. Docker restarts within this time.
pub const ENGINE_RESTART: Duration = Duration::from_secs(20);

/// The number of kinds of sandbox that get a pool. That covers each language with two sets of network rules.
pub const POOLS: usize = 6;

/// The number of sleeping functions that take turns in one sandbox. Few of them are in use at once.
pub const FUNCTIONS_PER_SANDBOX: usize = 4;

/// The most sandboxes of one kind that a node expects to need. Their functions would fill half of a 1 GB Pi.
pub const MAX_EXPECTED: u8 = 16;

/// The number of pupils that an open lesson prepares for before they join. No node prepares for more than a third.
pub const CLASS_SIZE: usize = 30;

/// The smallest pool of a kind whose functions run jobs: a sandbox for a worker on each core, and one for other calls.
pub const JOB_POOL: u8 = 5;

/// A pool imports a module in advance if one in this many functions imports it. Each import costs every sandbox memory.
pub const COMMON_IMPORT: usize = 10;
