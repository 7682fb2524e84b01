//! Formats an error together with its causes.

use std::{error::Error, iter::successors};

/// Formats `error` and its chain of causes as one line: `failed to start the container: no such network`.
///
/// Skips causes that the line already contains, because some errors include their cause in their own message.
pub fn with_causes(error: &dyn Error) -> String {
    let mut line = error.to_string();
    for cause in successors(error.source(), |&cause| cause.source()) {
        let cause = cause.to_string();
        if !line.contains(&cause) {
            line = format!("{line}: {cause}");
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use std::fmt;

    use super::*;

    #[derive(Debug)]
    struct Chain(&'static str, Option<Box<Chain>>);

    impl fmt::Display for Chain {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Chain {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            Some(self.1.as_deref()?)
        }
    }

    fn chain(messages: &[&'static str]) -> Chain {
        let causes = &messages[1..];
        Chain(messages[0], (!causes.is_empty()).then(|| Box::new(chain(causes))))
    }

    #[test]
    fn each_cause_is_printed_once_and_in_order() {
        let line = |messages| with_causes(&chain(messages));
        assert_eq!(line(&["cannot save"]), "cannot save");
        assert_eq!(
            line(&["cannot save", "write failed", "disk full"]),
            "cannot save: write failed: disk full"
        );
        assert_eq!(
            line(&["cannot save (write failed)", "write failed", "disk full"]),
            "cannot save (write failed): disk full"
        );
    }
}
