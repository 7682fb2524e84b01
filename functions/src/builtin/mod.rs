//! The built-in functions, except those that just run a tool. The `catalogue` lists them all.
//!
//! ```text
//!   functions serve NAME   serves HTTP (serve, listen)
//!   functions run NAME     handles one call on standard input and output (once)
//!   functions apart NAME   handles one call for `serve`, with memory and time limits (isolated)
//! ```
//!
//! Each built-in is a plain Rust function from a [`call::Call`] to a [`call::Reply`], and lives in its category's
//! folder. The exceptions are the oldest built-ins, in `machine`, which read their input and environment variables
//! directly.

mod call;
mod isolated;
mod listen;
mod machine;
pub(crate) mod network;
mod numbers;
mod once;
mod pages;
mod pictures;
mod serve;
mod text;

use std::ffi::OsString;
use std::pin::Pin;
use std::time::Duration;

use tokio::sync::Semaphore;

use self::call::{Call, Reply};
use self::isolated::Limits;
use crate::args;
use crate::failure::Failure;

/// A built-in function.
struct Builtin {
    name: &'static str,
    /// The maximum request body size in bytes.
    limit: usize,
    work: Work,
}

/// A function's code and how it is run.
enum Work {
    /// Runs inline, and takes at most a few milliseconds.
    Quick(fn(&Call) -> Reply),
    /// Runs in a child process, because it needs a lot of memory or time.
    Isolated {
        function: fn(&Call) -> Reply,
        limits: Limits,
    },
    /// Runs asynchronously, because it waits for other servers.
    Waiting(fn(Call) -> Pin<Box<dyn Future<Output = Reply>>>),
}

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// Runs memory-intensive calls one at a time.
static MEMORY_SLOTS: Semaphore = Semaphore::const_new(1);
/// Limits the number of concurrent CPU-intensive calls to four, the core count of the smallest current Pi.
static CPU_SLOTS: Semaphore = Semaphore::const_new(4);

const fn quick(name: &'static str, limit: usize, function: fn(&Call) -> Reply) -> Builtin {
    Builtin {
        name,
        limit,
        work: Work::Quick(function),
    }
}

const fn isolated(
    name: &'static str,
    limit: usize,
    function: fn(&Call) -> Reply,
    memory_mib: u64,
    seconds: u64,
    concurrency: &'static Semaphore,
) -> Builtin {
    let limits = Limits {
        memory: memory_mib * 1024 * 1024,
        time: Duration::from_secs(seconds),
        concurrency,
    };
    Builtin {
        name,
        limit,
        work: Work::Isolated { function, limits },
    }
}

macro_rules! waiting {
    ($name:literal, $limit:expr, $function:path) => {
        Builtin {
            name: $name,
            limit: $limit,
            work: Work::Waiting(|call| Box::pin($function(call))),
        }
    };
}

static BUILTINS: &[Builtin] = &[
    quick("base64", 64 * KIB, text::base64::handle),
    quick("caesar", 64 * KIB, text::caesar::handle),
    quick("cows", 4 * KIB, text::cows::handle),
    quick("csv2json", MIB, text::csv2json::handle),
    quick("figlet", KIB, text::figlet::handle),
    isolated("jq", MIB, text::jq::handle, 48, 10, &MEMORY_SLOTS),
    quick("left-pad", 64 * KIB, text::left_pad::handle),
    quick("markdown", 256 * KIB, text::markdown::handle),
    quick("morse", 16 * KIB, text::morse::handle),
    quick("wordcount", MIB, text::wordcount::handle),
    isolated(
        "grayscale",
        16 * MIB,
        pictures::photo::grayscale,
        116,
        60,
        &MEMORY_SLOTS,
    ),
    quick("identicon", KIB, pictures::identicon::handle),
    quick("palette", KIB, pictures::palette::handle),
    quick("qrcode", 4 * KIB, pictures::qrcode::handle),
    isolated(
        "resize",
        16 * MIB,
        pictures::photo::resize,
        116,
        60,
        &MEMORY_SLOTS,
    ),
    quick("dice", KIB, numbers::dice::handle),
    quick("moon", KIB, numbers::moon::handle),
    isolated("primes", KIB, numbers::primes::handle, 16, 30, &CPU_SLOTS),
    quick("temperature", KIB, numbers::temperature::handle),
    quick("tone", KIB, numbers::tone::handle),
    waiting!("certinfo", KIB, network::certinfo::handle),
    waiting!("curl", 64 * KIB, network::curl::handle),
    waiting!("hey", 64 * KIB, network::hey::handle),
    waiting!("nslookup", KIB, network::nslookup::handle),
    waiting!("blink", KIB, machine::blink::handle),
    waiting!("guestbook", 16 * KIB, pages::guestbook::handle),
    waiting!("load-page", KIB, pages::load::handle),
];

/// Implements `functions run NAME`.
///
/// # Errors
/// If the function is unknown or fails.
pub(crate) fn run(arguments: Vec<OsString>) -> Result<u8, Failure> {
    let name = name(arguments)?;
    match name.as_str() {
        "sleep" => machine::sleep::run(),
        "nodeinfo" => machine::nodeinfo::run(),
        _ => once::run(find(&name)?),
    }
}

/// Implements `functions serve NAME`.
///
/// # Errors
/// If the function is unknown, or the port cannot be bound.
pub(crate) fn serve(arguments: Vec<OsString>) -> Result<u8, Failure> {
    let name = name(arguments)?;
    match name.as_str() {
        "echo" => machine::echo::serve(),
        _ => serve::serve(find(&name)?),
    }
}

/// Implements `functions apart NAME`, which only [`mod@serve`] calls.
///
/// # Errors
/// If the function is unknown, or standard input or output fails.
pub(crate) fn run_isolated(arguments: Vec<OsString>) -> Result<u8, Failure> {
    once::run_isolated(find(&name(arguments)?)?)
}

fn name(arguments: Vec<OsString>) -> Result<String, Failure> {
    Ok(args::all_utf8(arguments)?.into_iter().next().unwrap_or_default())
}

fn find(name: &str) -> Result<&'static Builtin, Failure> {
    let found = BUILTINS.iter().find(|builtin| builtin.name == name);
    found.ok_or_else(|| {
        Failure::Usage(format!(
            "unknown function `{name}`; run `functions list` to list all functions"
        ))
    })
}
