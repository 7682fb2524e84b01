//! Reports the progress of a build on standard error.

use std::{
    io::{self, Write},
    time::Instant,
};

/// The width of the progress bar, in characters.
const PARTS: u64 = 20;

/// A progress bar for a fixed number of steps.
#[derive(Debug)]
pub(super) struct Steps {
    began: Instant,
    /// The number of steps.
    all: u64,
    /// The number of the current step, counted from 1.
    begun: u64,
}

impl Steps {
    pub(super) fn new(all: u64) -> Self {
        Self {
            began: Instant::now(),
            all,
            begun: 0,
        }
    }

    /// Starts the next step.
    pub(super) fn next(&mut self, what: &str) {
        self.begun += 1;
        self.tell(what, 0);
    }

    /// Reports that the build has finished.
    pub(super) fn done(&self) {
        self.tell("done", 100);
    }

    /// Reports the current step's progress.
    pub(super) fn tell(&self, what: &str, hundredths: u64) {
        say(&format!(
            "[{}] {:>4} s  {what}",
            bar(self.begun, hundredths, self.all),
            self.began.elapsed().as_secs()
        ));
    }

    /// Reports a part of a step whose progress is unknown.
    pub(super) fn within(&self, what: &str) {
        let bar = bar(self.begun, 0, self.all);
        say(&format!(
            "[{bar}] {:>4} s    {what}",
            self.began.elapsed().as_secs()
        ));
    }
}

/// Prints a line to standard error. Ignores errors, so that the build continues if the stream is closed.
pub(super) fn say(line: &str) {
    _ = writeln!(io::stderr(), "{line}");
}

/// Renders the bar for step `current` of `total`, which is `percent` complete.
fn bar(begun: u64, hundredths: u64, all: u64) -> String {
    let done = (begun.saturating_sub(1) * 100 + hundredths) * PARTS / (all * 100);
    (0..PARTS)
        .map(|part| if part < done { '█' } else { '░' })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_bar_is_full_only_after_the_last_step() {
        let filled = |begun, hundredths| bar(begun, hundredths, 5).matches('█').count();
        assert_eq!((filled(1, 0), filled(2, 0), filled(5, 0)), (0, 4, 16));
        assert_eq!((filled(5, 50), filled(5, 99), filled(5, 100)), (18, 19, 20));
        assert_eq!(bar(3, 0, 5), "████████░░░░░░░░░░░░");
    }
}
