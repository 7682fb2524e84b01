//! `functions run NAME`: runs a function once on standard input and output, for a watchdog, a pipeline or a terminal.

use std::io::{self, Write};

use tokio::runtime::{Builder, LocalOptions};

use super::call::{Call, CallError, CallResponse, Reply};
use super::{Builtin, Work, isolated};
use crate::failure::Failure;

/// Handles one call.
///
/// # Errors
/// If the function returns an error, or standard input or output fails.
pub(super) fn run(builtin: &Builtin) -> Result<u8, Failure> {
    let response = reply(builtin)?.map_err(|error| Failure::Usage(error.sentence))?;
    io::stdout().lock().write_all(&response.body)?;
    Ok(0)
}

/// Like [`run`], but applies the function's limits and first prints a line with the status and content type. A
/// function's error is printed as a response.
///
/// # Errors
/// If standard input or output fails.
pub(super) fn run_isolated(builtin: &Builtin) -> Result<u8, Failure> {
    if let Work::Isolated { limits: bounds, .. } = &builtin.work {
        isolated::apply_limits(bounds);
    }
    let response = reply(builtin)?.unwrap_or_else(CallResponse::from);
    let mut out = io::stdout().lock();
    writeln!(out, "{} {}", response.status, response.content_type)?;
    out.write_all(&response.body)?;
    Ok(0)
}

fn reply(builtin: &Builtin) -> Result<Reply, Failure> {
    let call = match Call::from_process(builtin.limit)? {
        Ok(call) => call,
        Err(error) => return Ok(Err::<CallResponse, CallError>(error)),
    };
    Ok(match &builtin.work {
        Work::Quick(function) => function(&call),
        Work::Isolated { function, .. } => function(&call),
        Work::Waiting(function) => Builder::new_current_thread()
            .enable_all()
            .build_local(LocalOptions::default())?
            .block_on(function(call)),
    })
}
