//! Decides which replicas are loaded, frozen and unloaded, and how many sandboxes are kept ready.
//!
//! [`plan`] is a pure function of one [`Snapshot`], and remembers nothing. [`crate::replicas`] takes the snapshots and
//! turns the plans into steps. The constants are in [`api::memory::tuning`].
//!
//! Each rule only answers a question. `planner` asks them in order, and enters the answers in the `ledger`. The
//! charges are already in the snapshot.
//!
//! | Rule | Question | Answer |
//! | --- | --- | --- |
//! | `charge` | How much memory does this replica count for? | Its request, or its measured peak |
//! | `queue` | Whose turn is it? | An order |
//! | `admit` | May this replica load? | `Admission` |
//! | `evict` | Which replica has to go, and why? | [`Eviction`] |
//! | `overdraw` | How far may it exceed the capacity? | Extra memory, or the nested call to fail |
//! | `update` | Can the function's other version make the room? | An eviction, or a reason to wait |
//! | `sandbox` | Where does its sandbox come from? | `Source` |
//! | `rest` | What happens to idle replicas and the pools? | Freezes, thaws and a [`StartPolicy`] |
//! | `waits` | What follows for a replica that has to wait? | Its obstacle, and whether it should move |
//! | `wake` | When could an answer change? | A time |
//!
//! Three rules are asked from outside, because they keep a record: `popularity` before each plan, `kills` after a
//! measurement, and [`turns`] by the engine, which alone knows when a start has its image.

mod admit;
mod charge;
mod evict;
mod facts;
pub(crate) mod kills;
mod ledger;
mod overdraw;
mod planner;
pub(crate) mod popularity;
mod queue;
mod rest;
mod sandbox;
mod snapshot;
mod spares;
mod stock;
#[cfg(test)]
pub(crate) mod tests;
pub mod turns;
mod update;
mod waits;
mod wake;

pub use evict::{Cause, Eviction};
pub use planner::{Plan, plan};
pub use snapshot::{Claim, Entry, Need, Snapshot};
pub use stock::{SandboxStock, StartPolicy, VacantSandbox};
