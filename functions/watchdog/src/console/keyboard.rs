//! Finds out how a program reads its terminal, so that the portal can send single keys or hide a password.

use std::fs::File;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::termios::{LocalModes, tcgetattr};

/// How often the terminal of a silent program is examined. The kernel does not announce a change of mode.
const INTERVAL: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 100_000_000,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Lines,
    Password,
    Keys,
}

impl Mode {
    pub(super) fn of(terminal: &File) -> Self {
        match tcgetattr(terminal).map(|settings| settings.local_modes) {
            Ok(modes) if !modes.contains(LocalModes::ICANON) => Self::Keys,
            Ok(modes) if !modes.contains(LocalModes::ECHO) => Self::Password,
            _ => Self::Lines,
        }
    }

    pub(super) fn event(self) -> String {
        let name = match self {
            Self::Lines => "lines",
            Self::Password => "password",
            Self::Keys => "keys",
        };
        format!(r#"{{"type":"keyboard","mode":"{name}"}}"#)
    }
}

/// Waits for up to [`INTERVAL`], and returns whether reading would still block.
pub(super) fn stays_silent(terminal: &File) -> bool {
    retry_on_intr(|| poll(&mut [PollFd::new(terminal, PollFlags::IN)], Some(&INTERVAL))) == Ok(0)
}
