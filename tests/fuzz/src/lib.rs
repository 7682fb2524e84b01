//! Fuzz targets for Bramble's own parsers (docs/internals/fuzzing.md). Each is a function that panics if its input breaks a property.
//!
//! Parsers that are private to their crates are reached through hidden `fuzz` modules there.

mod age;
mod backup;
mod compose_file;
mod dns;
mod dockerfile;
mod fat;
mod http_client;
mod http_server;
mod input;
mod join;
mod raft_log;
mod wire;

/// Returns the target with this name, which is also the name of its folder in `seeds/`.
pub fn target(name: &str) -> Option<fn(&[u8])> {
    Some(match name {
        "age" => age::run,
        "backup" => backup::run,
        "compose" => compose_file::run,
        "dns" => dns::run,
        "dockerfile" => dockerfile::run,
        "fat" => fat::run,
        "http-client" => http_client::run,
        "http-server" => http_server::run,
        "join" => join::run,
        "raft-log" => raft_log::run,
        _ => return None,
    })
}
