//! Host functions for console runs: input, arguments and exiting.

use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::process;
use std::rc::Rc;

use rquickjs::function::Func;
use rquickjs::{Error, Object};
use rustix::io::retry_on_intr;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcgetwinsize, tcsetattr};
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{SignalKind, signal};

use super::Content;
use super::tasks::Tasks;
use crate::runtime::console::Console;

pub(super) fn add_to(host: &Object<'_>, tasks: Rc<Tasks>, console: Console) -> Result<(), Error> {
    let terminal = Object::new(host.ctx().clone())?;
    terminal.set("args", console.arguments.clone())?;
    terminal.set("isCheck", console.is_check)?;
    terminal.set("isTTY", io::stdout().is_terminal())?;
    terminal.set("read", Func::from(read))?;
    terminal.set("setRawMode", Func::from(|is_raw| set_raw_mode(is_raw).is_ok()))?;
    terminal.set("size", Func::from(size))?;
    terminal.set("exit", Func::from(exit))?;
    let sender = console.clone();
    terminal.set("sendEvent", Func::from(move |json: String| sender.send(&json)))?;
    let report = move |head: String, body: Content| console.report_failure(&head, &body.0);
    terminal.set("reportFailure", Func::from(report))?;
    let shared = tasks.clone();
    let await_input = move |id: u32| {
        shared.start(id, async {
            // Ignore the error if standard input is a regular file. Such a file cannot be polled, but is always
            // readable.
            _ = input_is_ready().await;
            None
        });
    };
    terminal.set("awaitInput", Func::from(await_input))?;
    let await_interrupt = move |id: u32| {
        if let Ok(mut interrupts) = signal(SignalKind::interrupt()) {
            tasks.start(id, async move {
                interrupts.recv().await;
                None
            });
        }
    };
    terminal.set("awaitInterrupt", Func::from(await_interrupt))?;
    host.set("terminal", terminal)
}

/// Waits until standard input is readable. The input stays in blocking mode, because on a terminal, making it
/// non-blocking would also affect standard output.
async fn input_is_ready() -> io::Result<()> {
    let input = Receiver::from_owned_fd_unchecked(io::stdin().as_fd().try_clone_to_owned()?)?;
    input.readable().await
}

fn read() -> Content {
    let mut bytes = vec![0; 64 << 10];
    let length = retry_on_intr(|| rustix::io::read(io::stdin(), &mut bytes[..])).unwrap_or(0);
    bytes.truncate(length);
    Content(bytes)
}

/// Turns the terminal's raw mode on or off. Unlike in Node.js, Ctrl+C still interrupts the program in raw mode.
fn set_raw_mode(is_raw: bool) -> rustix::io::Result<()> {
    let mut settings = tcgetattr(io::stdin())?;
    settings
        .local_modes
        .set(LocalModes::ICANON | LocalModes::ECHO, !is_raw);
    tcsetattr(io::stdin(), OptionalActions::Now, &settings)
}

fn size() -> Vec<u16> {
    tcgetwinsize(io::stdout()).map_or_else(|_| Vec::new(), |size| vec![size.ws_col, size.ws_row])
}

fn exit(code: i32) {
    process::exit(code);
}
