//! Tests the agent and node discovery over real networks. Engines are tested in `engines`.

#![expect(clippy::unwrap_used, reason = "a failing test should panic where it fails")]

mod discovery;
mod sync;
