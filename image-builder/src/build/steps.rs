//! Reports the progress of a build on standard error.

use std::{
    io::{self, Write},
    time::Instant,
};

/// The width of the progress bar, in characters.
const BAR_WIDTH: u64 = 20;

/// A progress bar for a fixed number of steps.
#[derive(Debug)]
pub(super) struct Steps {
    started: Instant,
    /// The number of steps.
    total: u64,
    /// The number of the current step, counted from 1.
    current: u64,
}

impl Steps {
    pub(super) fn new(total: u64) -> Self {
        Self {
            started: Instant::now(),
            total,
            current: 0,
        }
    }

    /// Starts the next step.
    pub(super) fn next(&mut self, label: &str) {
        self.current += 1;
        self.report(label, 0);
    }

    /// Reports that the build has finished.
    pub(super) fn done(&self) {
        self.report("done", 100);
    }

    /// Reports the current step's progress.
    pub(super) fn report(&self, label: &str, percent: u64) {
        print_line(&format!(
            "[{}] {:>4} s  {label}",
            bar(self.current, percent, self.total),
            self.started.elapsed().as_secs()
        ));
    }

    /// Reports a substep without advancing the progress bar. Used for steps whose progress is unknown.
    pub(super) fn report_substep(&self, label: &str) {
        let bar = bar(self.current, 0, self.total);
        print_line(&format!(
            "[{bar}] {:>4} s    {label}",
            self.started.elapsed().as_secs()
        ));
    }
}

/// Prints a line to standard error. Ignores errors, so that the build continues if the stream is closed.
pub(super) fn print_line(line: &str) {
    _ = writeln!(io::stderr(), "{line}");
}

/// Renders the bar for step `current` of `total`, which is `percent` complete.
fn bar(current: u64, percent: u64, total: u64) -> String {
    let done = (current.saturating_sub(1) * 100 + percent) * BAR_WIDTH / (total * 100);
    (0..BAR_WIDTH)
        .map(|part| if part < done { '█' } else { '░' })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_bar_is_full_only_after_the_last_step() {
        let filled = |step, percent| bar(step, percent, 5).matches('█').count();
        assert_eq!((filled(1, 0), filled(2, 0), filled(5, 0)), (0, 4, 16));
        assert_eq!((filled(5, 50), filled(5, 99), filled(5, 100)), (18, 19, 20));
        assert_eq!(bar(3, 0, 5), "████████░░░░░░░░░░░░");
    }
}
