//! Explains to users why a replica is not running, and how to fix it.

use std::time::Duration;

use api::{Message, human::duration, message};

use crate::engine::{
    Exhausted, ExitInfo,
    last_output::{shows_wrong_format, wrong_format_advice},
};

/// A replica that exits within this time is reported as having exited "right after starting".
const EARLY_EXIT: Duration = Duration::from_secs(10);

/// Explains why a replica exited after running for `uptime`. `failures` is its number of consecutive exits.
pub(crate) fn exited(exit: &ExitInfo, uptime: Duration, failures: u32) -> Message {
    let is_early = uptime < EARLY_EXIT;
    let what = match (exit.out_of_memory, exit.memory_limit, exit.code) {
        (true, Some(limit), _) => match exit.exhausted {
            Exhausted::Limit => message!(
                "replicas.over-memory-limit",
                "it was killed because it used more than its {limit}",
                limit
            ),
            Exhausted::Node => message!(
                "replicas.out-of-memory-within-limit",
                "it was killed because the Pi ran out of memory, although it was within its {limit}",
                limit
            ),
            Exhausted::Unknown => message!(
                "replicas.lacked-memory",
                "it was killed because either it reached its {limit} or the Pi ran out of memory",
                limit
            ),
        },
        (true, None, _) => message!(
            "replicas.out-of-memory",
            "it was killed because the Pi ran out of memory"
        ),
        (false, _, code @ 129..=192) => {
            let signal = signal(code - 128);
            if is_early {
                message!(
                    "replicas.signalled-at-start",
                    "it was terminated by {signal} right after starting",
                    signal
                )
            } else {
                message!(
                    "replicas.signalled",
                    "it was terminated by {signal} after {time}",
                    signal,
                    time = duration(uptime)
                )
            }
        }
        (false, _, code) => {
            if is_early {
                message!(
                    "replicas.exited-at-start",
                    "it exited with code {code} right after starting",
                    code
                )
            } else {
                message!(
                    "replicas.exited",
                    "it exited with code {code} after {time}",
                    code,
                    time = duration(uptime)
                )
            }
        }
    };
    let mut parts = vec![match failures {
        0 | 1 => what,
        count => message!("replicas.repeated", "{what} ({count} times)", what, count),
    }];
    parts.extend(advice(exit));
    parts.extend(last_output(&exit.last_output).filter(|_| !exit.out_of_memory));
    Message::join("; ", parts)
}

/// Quotes a replica's last output, if it has written any.
pub(crate) fn last_output(output: &str) -> Option<Message> {
    let output = output.trim();
    (!output.is_empty()).then(|| message!("replicas.last-output", "last output: {output}", output))
}

/// Returns advice on preventing this kind of exit, if there is a known fix.
fn advice(exit: &ExitInfo) -> Option<Message> {
    Some(match (exit.out_of_memory, exit.memory_limit, exit.code) {
        (true, Some(_), _) => match exit.exhausted {
            Exhausted::Limit => message!("replicas.raise-memory-limit", "raise limits.memory"),
            Exhausted::Node => message!(
                "replicas.free-memory",
                "set requests.memory to what it actually needs, run less on that Pi, or add another"
            ),
            Exhausted::Unknown => message!(
                "replicas.raise-limit-or-free-memory",
                "if the Pi has memory to spare, raise limits.memory, and otherwise run less on it"
            ),
        },
        (true, None, _) => message!(
            "replicas.set-memory-limit",
            "set limits.memory, or set requests.memory to what it actually needs"
        ),
        (false, _, 0) => message!(
            "replicas.keep-serving",
            "a function must keep serving HTTP on port 8080"
        ),
        (false, _, _) if shows_wrong_format(&exit.last_output) => wrong_format_advice(),
        (false, _, _) => return None,
    })
}

/// Describes a replica that has not responded for `time`. `error` is the last error.
pub(crate) fn not_ready(time: Duration, error: &Message) -> Message {
    message!(
        "replicas.not-ready",
        "it has not been ready for {seconds} s: {error}",
        seconds = time.as_secs(),
        error
    )
}

fn signal(number: i32) -> Message {
    let name = match number {
        2 => "SIGINT",
        4 => {
            return message!(
                "replicas.illegal-instruction",
                "signal 4 (SIGILL, typical of a program built for a different processor)"
            );
        }
        6 => "SIGABRT",
        7 => "SIGBUS",
        9 => "SIGKILL",
        11 => "SIGSEGV",
        15 => "SIGTERM",
        _ => return message!("replicas.signal", "signal {number}", number),
    };
    message!("replicas.named-signal", "signal {number} ({name})", number, name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::Memory;

    #[test]
    fn a_crash_loop_is_reported_with_the_last_output() {
        let exit = ExitInfo {
            code: 1,
            last_output: "no such file: handler.py\n".to_owned(),
            ..ExitInfo::default()
        };
        assert_eq!(
            exited(&exit, Duration::from_millis(300), 5),
            "it exited with code 1 right after starting (5 times); last output: no such file: handler.py"
        );
    }

    #[test]
    fn a_program_for_another_processor_is_recognised_with_runc_and_crun() {
        for output in [
            "exec /app: exec format error",
            "exec container process `/app`: Exec format error",
        ] {
            let exit = ExitInfo {
                code: 1,
                last_output: output.to_owned(),
                ..ExitInfo::default()
            };
            let text = exited(&exit, Duration::ZERO, 1);
            assert!(text.contains("built for a different processor"), "{text}");
        }
    }

    #[test]
    fn an_oom_kill_is_reported_with_the_limit_and_the_fix() {
        let exit = ExitInfo {
            code: 137,
            out_of_memory: true,
            exhausted: Exhausted::Limit,
            memory_limit: Some(Memory::from_mib(64)),
            ..ExitInfo::default()
        };
        assert_eq!(
            exited(&exit, Duration::from_secs(3), 1),
            "it was killed because it used more than its 64 MiB; raise limits.memory"
        );
        let text = |exhausted| {
            exited(
                &ExitInfo {
                    exhausted,
                    ..exit.clone()
                },
                Duration::ZERO,
                1,
            )
        };
        let (full, unknown) = (text(Exhausted::Node), text(Exhausted::Unknown));
        assert!(
            full.contains("the Pi ran out") && !full.contains("limits.memory"),
            "{full}"
        );
        assert!(unknown.contains("either it reached its 64 MiB or"), "{unknown}");
    }

    #[test]
    fn exit_code_zero_is_reported_with_advice_to_keep_serving() {
        let text = exited(&ExitInfo::default(), Duration::from_secs(400), 1);
        assert_eq!(
            text,
            "it exited with code 0 after 6 min; a function must keep serving HTTP on port 8080"
        );
    }

    #[test]
    fn exit_by_signal_is_reported_with_the_signal_name() {
        let exit = ExitInfo {
            code: 139,
            ..ExitInfo::default()
        };
        let text = exited(&exit, Duration::from_secs(1), 1);
        assert_eq!(
            text,
            "it was terminated by signal 11 (SIGSEGV) right after starting"
        );
    }
}
