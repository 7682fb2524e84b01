//! Tests brambles whose nodes are real processes. Tests that run both with and without Docker are in `engines`.

mod greedy;
mod logs;
mod long;
mod metrics;
mod mqtt;
mod new_version;
mod power_on;
mod queue;
mod released;
mod schedules;
mod show;
