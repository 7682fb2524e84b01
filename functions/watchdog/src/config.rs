//! Parses the watchdog's configuration from the environment variables listed in README.md (see also
//! docs/reference/openfaas.md).
//!
//! This module does no I/O. It turns a list of variables into a [`Config`] or a [`ConfigError`], and the rest of the
//! crate takes its settings from there.
//!
//! Variables specific to the classic watchdog (`combine_output`, `cgi_headers`, `marshal_request`, `write_debug` and
//! `debug_headers`) are ignored, as README.md explains.

use std::ffi::OsString;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use hyper::header::HeaderValue;
use hyper::http::uri::PathAndQuery;

use crate::upstream::Upstream;
use crate::variables::{Kind, Variables};

/// A Bramble-specific environment variable that makes the watchdog exit when standard input is closed. It is not passed
/// to the function.
pub(crate) const EXIT_WITH_STDIN: &str = "bramble_exit_with_stdin";

/// A Bramble-specific environment variable that sets the port for `/metrics` (0 disables metrics). It is not passed to
/// the function.
pub(crate) const METRICS_PORT: &str = "bramble_metrics_port";

/// A Bramble-specific environment variable that lists this replica's private temporary folders, separated by colons. In
/// source mode, the watchdog empties these folders for each new version of the code. The variable is not passed to the
/// function.
pub(crate) const PRIVATE_TMP: &str = "bramble_private_tmp";
pub(crate) const MEMORY_LIMIT: &str = "bramble_memory_limit";

/// The default maximum length of a log line, matching OpenFaaS's `of-watchdog`.
const DEFAULT_MAX_LINE_LENGTH: usize = 64 * 1024;

/// The default read, write and exec timeout, matching OpenFaaS's `of-watchdog`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// If one of these variables has an invalid value, the watchdog logs a warning and uses the default, because OpenFaaS's
/// `of-watchdog` also tolerates such values.
const LENIENT: [(&str, Kind); 13] = [
    ("read_timeout", Kind::Duration),
    ("write_timeout", Kind::Duration),
    ("exec_timeout", Kind::Duration),
    ("healthcheck_interval", Kind::Duration),
    ("max_inflight", Kind::Count),
    ("log_buffer_size", Kind::Bytes),
    ("suppress_lock", Kind::Flag),
    ("http_buffer_req_body", Kind::Flag),
    ("buffer_http", Kind::Flag),
    (EXIT_WITH_STDIN, Kind::Flag),
    ("prefix_logs", Kind::GoBool),
    ("log_callid", Kind::GoBool),
    ("jwt_auth", Kind::GoBool),
];

/// The watchdog's validated configuration.
#[derive(Debug, Clone)]
pub(crate) struct Config {
    pub(crate) mode: Mode,
    /// The address to listen on, or `None` for all IPv4 and IPv6 addresses.
    pub(crate) listen_address: Option<IpAddr>,
    /// The port to listen on. If it is 0, the system picks one, which is logged as `Listening on port:`.
    pub(crate) port: u16,
    /// The port for `/metrics`. If the port is already in use, the watchdog runs without metrics.
    pub(crate) metrics_port: Option<u16>,
    /// The timeout for reading a request's headers, and each chunk of its body. `None` means no limit.
    pub(crate) read_timeout: Option<Duration>,
    /// The maximum time from receiving a request's headers to finishing the response, after which the connection is
    /// closed. This also limits how long shutdown waits for in-flight requests.
    pub(crate) write_timeout: Duration,
    /// The function's execution timeout. `None` means no limit.
    pub(crate) exec_timeout: Option<Duration>,
    /// The delay between SIGTERM and closing the listener.
    pub(crate) healthcheck_interval: Duration,
    pub(crate) content_type: HeaderValue,
    /// The maximum number of concurrent calls, or 0 for no limit.
    pub(crate) max_inflight: usize,
    pub(crate) suppress_lock: bool,
    pub(crate) log_format: LogFormat,
    pub(crate) log_call_id: bool,
    pub(crate) ready_path: Option<PathAndQuery>,
    pub(crate) lock_path: PathBuf,
    pub(crate) private_tmp: Vec<PathBuf>,
    pub(crate) memory_limit_bytes: Option<u64>,
    pub(crate) exit_with_stdin: bool,
    /// Warnings about ignored settings, which are logged at startup.
    pub(crate) warnings: Vec<String>,
}

/// How requests reach the function.
#[derive(Debug, Clone)]
pub(crate) enum Mode {
    /// Runs one process per request and streams its output.
    Streaming(Fprocess),
    /// Runs one process per request and responds once its output is complete.
    Serializing(Fprocess),
    /// Proxies requests to one long-running HTTP server.
    Http {
        fprocess: Fprocess,
        upstream: Upstream,
        buffer_requests: bool,
    },
    /// Runs the source code in `folder` in long-running interpreters.
    Source { fprocess: Fprocess, folder: PathBuf },
    /// Serves the files in this folder, without running a process.
    Static(PathBuf),
}

impl Mode {
    /// The supported modes, for error messages.
    const NAMES: &str = "streaming, serializing, http, source, static";

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Streaming(_) => "streaming",
            Self::Serializing(_) => "serializing",
            Self::Http { .. } => "http",
            Self::Source { .. } => "source",
            Self::Static(_) => "static",
        }
    }

    /// Returns the function's command. Static mode has none.
    pub(crate) fn fprocess(&self) -> Option<&Fprocess> {
        match self {
            Self::Streaming(fprocess)
            | Self::Serializing(fprocess)
            | Self::Http { fprocess, .. }
            | Self::Source { fprocess, .. } => Some(fprocess),
            Self::Static(_) => None,
        }
    }
}

/// The default `bramble_log_rate` in source mode, in sustained bytes per second.
const SOURCE_LOG_RATE: u32 = 32 << 10;

/// The format in which a process's output is logged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LogFormat {
    /// Whether each line is prefixed with the date and the stream name.
    pub(crate) prefix: bool,
    /// The maximum line length in bytes. Longer lines are split.
    pub(crate) max_line_length: usize,
    /// The maximum sustained rate in bytes per second, or 0 for no limit.
    pub(crate) rate: u32,
}

impl LogFormat {
    /// Whether the function's output passes through the watchdog. If not, the function inherits the watchdog's stdout
    /// and stderr and writes to them directly.
    pub(crate) fn is_relayed(self) -> bool {
        self.prefix || self.rate > 0 || crate::log_sink::has_tag()
    }
}

/// The function's command, split at single spaces as in of-watchdog. Quoting is not supported, and two consecutive
/// spaces produce an empty argument.
#[derive(Debug, Clone)]
pub(crate) struct Fprocess {
    pub(crate) line: String,
    pub(crate) program: String,
    pub(crate) arguments: Vec<String>,
}

/// A configuration error that prevents the watchdog from starting.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum ConfigError {
    #[error("set `fprocess` (or `function_process`) to the function's command")]
    NoProcess,
    #[error("mode `{0}` is not supported; supported: {names}", names = Mode::NAMES)]
    UnknownMode(String),
    #[error(
        "mode `inproc` is not supported: it is for handlers compiled into a watchdog, whose images include \
         that watchdog; supported: {names}",
        names = Mode::NAMES
    )]
    InProcess,
    #[error(
        "mode `afterburn` is not supported: OpenFaaS removed it, use http instead; supported: {names}",
        names = Mode::NAMES
    )]
    Afterburn,
    #[error(
        "`jwt_auth` is not supported: this watchdog does not check tokens; replace it with the annotation `bramble.auth: required`"
    )]
    JwtAuth,
    #[error("http mode needs `upstream_url` (or `http_upstream_url`), for example http://127.0.0.1:3000")]
    NoUpstream,
    #[error("`upstream_url` is `{0}`; it must look like http://127.0.0.1:3000 or http://name:3000/base")]
    BadUpstream(String),
    #[error("`{name}` is `{value}`, which is not a valid {kind}")]
    BadValue {
        name: &'static str,
        value: String,
        kind: &'static str,
    },
    #[error("`write_timeout` must be greater than 0s")]
    NoWriteTimeout,
}

impl Config {
    /// Parses the configuration. The lock file is placed in `temp_dir`.
    ///
    /// # Errors
    /// If the function cannot run with these settings. The message names the variable and the fix. Invalid values of
    /// the [`LENIENT`] variables only produce `warnings`.
    pub(crate) fn from_env(
        variables: impl IntoIterator<Item = (OsString, OsString)>,
        temp_dir: PathBuf,
    ) -> Result<Self, ConfigError> {
        let variables = Variables::new(variables);
        // Refuse to start rather than expose a function that expects authenticated callers.
        if variables.is_truthy("jwt_auth") {
            return Err(ConfigError::JwtAuth);
        }
        let write_timeout = variables.duration("write_timeout", DEFAULT_TIMEOUT);
        if write_timeout.is_zero() {
            return Err(ConfigError::NoWriteTimeout);
        }
        let mode = variables.mode()?;
        let default_log_rate = if matches!(mode, Mode::Source { .. }) {
            SOURCE_LOG_RATE
        } else {
            0
        };
        Ok(Self {
            mode,
            listen_address: variables.parsed("bramble_listen_address", "IP address")?,
            port: variables.parsed("port", "port number")?.unwrap_or(8080),
            metrics_port: Some(variables.parsed(METRICS_PORT, "port number")?.unwrap_or(8081))
                .filter(|port| *port != 0),
            read_timeout: variables.limit("read_timeout", DEFAULT_TIMEOUT),
            write_timeout,
            exec_timeout: variables.limit("exec_timeout", DEFAULT_TIMEOUT),
            healthcheck_interval: variables.duration("healthcheck_interval", write_timeout),
            content_type: variables.content_type()?,
            max_inflight: variables
                .get("max_inflight")
                .and_then(|text| text.parse().ok())
                .unwrap_or(0),
            suppress_lock: variables.flag("suppress_lock"),
            log_format: LogFormat {
                prefix: variables.go_bool("prefix_logs").unwrap_or(true),
                max_line_length: variables.max_line_length(),
                rate: variables
                    .parsed("bramble_log_rate", "number of bytes per second")?
                    .unwrap_or(default_log_rate),
            },
            log_call_id: variables.go_bool("log_callid").unwrap_or(false),
            ready_path: variables.parsed("ready_path", "path")?,
            lock_path: temp_dir.join(".lock"),
            private_tmp: std::env::split_paths(variables.get(PRIVATE_TMP).unwrap_or_default())
                .filter(|path| path.is_absolute())
                .collect(),
            memory_limit_bytes: variables.parsed(MEMORY_LIMIT, "number")?,
            exit_with_stdin: variables.flag(EXIT_WITH_STDIN),
            warnings: LENIENT
                .iter()
                .filter_map(|(name, kind)| variables.warning(name, *kind))
                .collect(),
        })
    }
}

impl Variables {
    /// Parses an optional variable, and fails if it is set but invalid.
    fn parsed<T: FromStr>(&self, name: &'static str, kind: &'static str) -> Result<Option<T>, ConfigError> {
        let Some(value) = self.get(name) else {
            return Ok(None);
        };
        let bad = |_| ConfigError::BadValue {
            name,
            value: value.to_owned(),
            kind,
        };
        value.parse().map(Some).map_err(bad)
    }

    fn content_type(&self) -> Result<HeaderValue, ConfigError> {
        let default = HeaderValue::from_static("application/octet-stream");
        Ok(self.parsed("content_type", "header value")?.unwrap_or(default))
    }

    fn fprocess(&self) -> Result<Fprocess, ConfigError> {
        let line = self
            .get("function_process")
            .or_else(|| self.get("fprocess"))
            .ok_or(ConfigError::NoProcess)?;
        let mut words = line.split(' ').map(str::to_owned);
        Ok(Fprocess {
            line: line.to_owned(),
            program: words.next().expect("splitting yields at least one item"),
            arguments: words.collect(),
        })
    }

    fn mode(&self) -> Result<Mode, ConfigError> {
        match self.get("mode").unwrap_or("streaming") {
            "streaming" => Ok(Mode::Streaming(self.fprocess()?)),
            "serializing" => Ok(Mode::Serializing(self.fprocess()?)),
            "http" => {
                let url = self
                    .get("http_upstream_url")
                    .or_else(|| self.get("upstream_url"))
                    .ok_or(ConfigError::NoUpstream)?;
                Ok(Mode::Http {
                    fprocess: self.fprocess()?,
                    upstream: Upstream::parse(url).ok_or_else(|| ConfigError::BadUpstream(url.to_owned()))?,
                    buffer_requests: self.flag("http_buffer_req_body") || self.flag("buffer_http"),
                })
            }
            "source" => Ok(Mode::Source {
                fprocess: self.fprocess()?,
                folder: self.get("function_path").unwrap_or("/home/app/function").into(),
            }),
            "static" => Ok(Mode::Static(
                self.get("static_path").unwrap_or("/home/app/public").into(),
            )),
            "inproc" => Err(ConfigError::InProcess),
            "afterburn" => Err(ConfigError::Afterburn),
            other => Err(ConfigError::UnknownMode(other.to_owned())),
        }
    }

    /// Parses `log_buffer_size`. A negative value means no limit.
    fn max_line_length(&self) -> usize {
        let configured = self
            .get("log_buffer_size")
            .and_then(|text| text.parse::<i64>().ok());
        match configured {
            None | Some(0) => DEFAULT_MAX_LINE_LENGTH,
            Some(bytes) => usize::try_from(bytes).unwrap_or(usize::MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
        let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
        Config::from_env(variables, "/tmp".into())
    }

    #[test]
    fn defaults_match_the_openfaas_watchdog() {
        let config = config(&[("fprocess", "cat")]).unwrap();

        assert_eq!(config.mode.name(), "streaming");
        assert_eq!((config.port, config.metrics_port), (8080, Some(8081)));
        assert_eq!(config.read_timeout, Some(Duration::from_secs(30)));
        assert_eq!(config.write_timeout, Duration::from_secs(30));
        assert_eq!(config.exec_timeout, Some(Duration::from_secs(30)));
        assert_eq!(config.healthcheck_interval, config.write_timeout);
        assert_eq!(config.content_type, "application/octet-stream");
        assert_eq!(config.max_inflight, 0);
        assert!(config.log_format.prefix && config.log_format.max_line_length == 65_536);
        assert!(!config.suppress_lock && !config.exit_with_stdin);
        assert_eq!(config.lock_path, PathBuf::from("/tmp/.lock"));
    }

    #[test]
    fn fprocess_is_split_at_single_spaces() {
        let mode = config(&[("fprocess", "echo 'a  b' c")]).unwrap().mode;
        let Mode::Streaming(fprocess) = mode else {
            panic!("not streaming")
        };

        assert_eq!(fprocess.program, "echo");
        assert_eq!(fprocess.arguments, ["'a", "", "b'", "c"]);
    }

    #[test]
    fn healthcheck_interval_defaults_to_write_timeout() {
        let config = config(&[("fprocess", "cat"), ("write_timeout", "5s")]).unwrap();

        assert_eq!(config.healthcheck_interval, Duration::from_secs(5));
    }

    #[test]
    fn timeout_settings_are_parsed() {
        for (text, expected) in [
            ("0", None),
            ("0s", None),
            ("soon", Some(30)),
            ("1m", Some(60)),
            ("1 min ", Some(60)),
        ] {
            let expected = expected.map(Duration::from_secs);
            let config = config(&[
                ("fprocess", "cat"),
                ("exec_timeout", text),
                ("read_timeout", text),
            ])
            .unwrap();
            assert_eq!(
                (config.exec_timeout, config.read_timeout),
                (expected, expected),
                "{text}"
            );
        }
    }

    #[test]
    fn invalid_duration_produces_a_warning() {
        let warnings = |text| {
            config(&[("fprocess", "cat"), ("exec_timeout", text)])
                .unwrap()
                .warnings
        };

        assert!(warnings("1 s").is_empty());
        assert!(
            warnings("soon")[0].contains("`exec_timeout` is `soon`"),
            "{:?}",
            warnings("soon")
        );
    }

    #[test]
    fn healthcheck_interval_can_be_zero() {
        let config = config(&[("fprocess", "cat"), ("healthcheck_interval", "0")]).unwrap();

        assert_eq!(config.healthcheck_interval, Duration::ZERO);
    }

    #[test]
    fn error_for_an_invalid_setting_names_the_variable() {
        for (variables, part) in [
            (&[("port", "8080")][..], "fprocess"),
            (
                &[("fprocess", "cat"), ("mode", "carrier-pigeon")],
                "mode `carrier-pigeon` is not supported; supported: streaming, serializing, http, source, static",
            ),
            (&[("mode", "inproc")], "whose images include that watchdog"),
            (&[("fprocess", "cat"), ("mode", "afterburn")], "use http instead"),
            (
                &[("fprocess", "cat"), ("jwt_auth", "true")],
                "`bramble.auth: required`",
            ),
            (&[("mode", "serializing")], "fprocess"),
            (
                &[("mode", "http"), ("upstream_url", "http://127.0.0.1:1")],
                "fprocess",
            ),
            (
                &[("fprocess", "cat"), ("bramble_metrics_port", "x")],
                "bramble_metrics_port",
            ),
            (&[("fprocess", "cat"), ("mode", "http")], "upstream_url"),
            (
                &[
                    ("fprocess", "cat"),
                    ("mode", "http"),
                    ("upstream_url", "http://a..b:1"),
                ],
                "`http://a..b:1`",
            ),
            (
                &[
                    ("fprocess", "cat"),
                    ("mode", "http"),
                    ("upstream_url", "https://127.0.0.1"),
                ],
                "https",
            ),
            (&[("fprocess", "cat"), ("port", "many")], "`port` is `many`"),
            (&[("fprocess", "cat"), ("write_timeout", "0")], "write_timeout"),
        ] {
            let message = config(variables).unwrap_err().to_string();
            assert!(message.contains(part), "{message}");
        }
    }

    #[test]
    fn static_mode_needs_no_process() {
        for (variables, folder) in [
            (&[("mode", "static")][..], "/home/app/public"),
            (&[("mode", "static"), ("static_path", "/srv")], "/srv"),
        ] {
            let mode = config(variables).unwrap().mode;
            assert!(
                matches!(&mode, Mode::Static(path) if path == &PathBuf::from(folder)),
                "{mode:?}"
            );
        }
    }

    #[test]
    fn log_buffer_size_sets_the_maximum_line_length() {
        for (text, expected) in [
            ("100", 100),
            ("-1", usize::MAX),
            ("0", DEFAULT_MAX_LINE_LENGTH),
            ("much", DEFAULT_MAX_LINE_LENGTH),
        ] {
            let config = config(&[("fprocess", "cat"), ("log_buffer_size", text)]).unwrap();
            assert_eq!(config.log_format.max_line_length, expected, "{text}");
        }
    }

    #[test]
    fn metrics_port_can_be_changed_or_disabled() {
        for (text, expected) in [("0", None), ("9000", Some(9000))] {
            let config = config(&[("fprocess", "cat"), ("bramble_metrics_port", text)]).unwrap();
            assert_eq!(config.metrics_port, expected);
        }
    }

    #[test]
    fn boolean_parsing_matches_the_openfaas_watchdog() {
        for (text, go, flag) in [
            ("true", true, true),
            ("1", true, true),
            ("T", true, false),
            ("False", false, false),
        ] {
            let config =
                config(&[("fprocess", "cat"), ("log_callid", text), ("suppress_lock", text)]).unwrap();
            assert_eq!((config.log_call_id, config.suppress_lock), (go, flag), "{text}");
        }
    }

    #[test]
    fn http_upstream_url_overrides_upstream_url() {
        let mode = config(&[
            ("fprocess", "node index.js"),
            ("mode", "http"),
            ("upstream_url", "http://127.0.0.1:1"),
            ("http_upstream_url", "http://localhost:3000/base/"),
        ])
        .unwrap()
        .mode;

        let Mode::Http { upstream, .. } = mode else {
            panic!("not http mode")
        };
        assert_eq!(upstream, Upstream::parse("http://localhost:3000/base").unwrap());
    }
}
