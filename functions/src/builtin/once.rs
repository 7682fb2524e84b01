//! `functions run NAME`: runs a function once on standard input and output, for a watchdog, a pipeline or a terminal.

use std::io::{self, Write};

use tokio::runtime::{Builder, LocalOptions};

use super::call::{Answer, Call, Refusal, Reply};
use super::{Builtin, Work, isolated};
use crate::tools::Failure;

/// Handles one call.
///
/// # Errors
/// If the function returns an error, or standard input or output fails.
pub(super) fn run(builtin: &Builtin) -> Result<u8, Failure> {
    let answer = reply(builtin)?.map_err(|refusal| Failure::Usage(refusal.sentence))?;
    io::stdout().lock().write_all(&answer.body)?;
    Ok(0)
}

/// Like [`run`], but applies the function's limits and first prints a line with the status and content type. A
/// function's error is printed as a response.
///
/// # Errors
/// If standard input or output fails.
pub(super) fn run_apart(builtin: &Builtin) -> Result<u8, Failure> {
    if let Work::Apart { bounds, .. } = &builtin.work {
        isolated::keep_within(bounds);
    }
    let answer = reply(builtin)?.unwrap_or_else(Answer::from);
    let mut out = io::stdout().lock();
    writeln!(out, "{} {}", answer.status, answer.content_type)?;
    out.write_all(&answer.body)?;
    Ok(0)
}

fn reply(builtin: &Builtin) -> Result<Reply, Failure> {
    let call = match Call::from_process(builtin.limit)? {
        Ok(call) => call,
        Err(refusal) => return Ok(Err::<Answer, Refusal>(refusal)),
    };
    Ok(match &builtin.work {
        Work::Quick(function) => function(&call),
        Work::Apart { function, .. } => function(&call),
        Work::Waiting(function) => Builder::new_current_thread()
            .enable_all()
            .build_local(LocalOptions::default())?
            .block_on(function(call)),
    })
}
