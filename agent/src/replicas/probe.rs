//! Probes a replica for readiness or liveness.
//!
//! A probe is an HTTP GET on a new connection, which is closed afterwards. This tests that new connections work, and
//! does not block servers that accept one connection at a time. Evaluating the response involves no I/O.

use std::{io, net::SocketAddr, time::Duration};

use api::{Message, functions::spec::Probe, message};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// The default probe path, which watchdogs serve.
pub(super) const DEFAULT_PATH: &str = "/_/health";

/// The user agent of probes. Watchdogs do not log requests that carry it.
const USER_AGENT: &str = "kube-probe/bramble";

/// The maximum number of response bytes that are read.
const MAX_RESPONSE_BYTES: usize = 64 * 1024;

/// The shortest delay between probes of a replica that is starting.
const MIN_PAUSE: Duration = Duration::from_millis(1);

/// The result of a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// A response with this status.
    Status(u16),
    /// No response, for the given reason.
    NoResponse(Message),
}

/// Sends one probe.
pub async fn send_probe(address: SocketAddr, probe: &Probe) -> ProbeOutcome {
    let path = path(probe);
    let limit = Duration::from_millis(probe.timeout_ms);
    match timeout(limit, get(address, path)).await {
        Ok(Ok(Some(status))) => ProbeOutcome::Status(status),
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => ProbeOutcome::NoResponse(
            message!("replicas.not-listening", "nothing is listening on its port"),
        ),
        Ok(Ok(None)) => ProbeOutcome::NoResponse(message!(
            "replicas.probe-not-http",
            "the response to GET {path} is not HTTP",
            path
        )),
        Ok(Err(error)) => ProbeOutcome::NoResponse(message!(
            "replicas.probe-failed",
            "GET {path} failed: {error}",
            path,
            error
        )),
        Err(_) => ProbeOutcome::NoResponse(message!(
            "replicas.probe-timed-out",
            "no response to GET {path} within {time} ms",
            path,
            time = probe.timeout_ms
        )),
    }
}

fn path(probe: &Probe) -> &str {
    probe.path.as_deref().unwrap_or(DEFAULT_PATH)
}

/// A watchdog's response at [`DEFAULT_PATH`].
#[derive(Debug)]
pub(super) struct HealthResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    /// The start of the body.
    pub(super) body: String,
}

/// Requests [`DEFAULT_PATH`] with these extra header lines, each of which ends with a line break.
pub(super) async fn request_health(address: SocketAddr, header_lines: &str) -> Option<HealthResponse> {
    let stream = send_get(address, DEFAULT_PATH, header_lines).await.ok()?;
    let mut response = Vec::new();
    stream
        .take(MAX_RESPONSE_BYTES as u64)
        .read_to_end(&mut response)
        .await
        .ok()?;
    let response = String::from_utf8_lossy(&response);
    let (head, body) = response.split_once("\r\n\r\n")?;
    let header = |line: &str| {
        let (name, value) = line.split_once(':')?;
        Some((
            name.parse::<HeaderName>().ok()?,
            value.trim().parse::<HeaderValue>().ok()?,
        ))
    };
    Some(HealthResponse {
        status: head.split_whitespace().nth(1)?.parse().ok()?,
        headers: head.lines().filter_map(header).collect(),
        body: body.to_owned(),
    })
}

/// Returns the number of handlers that are running at `address`. Only Bramble's watchdog reports it.
pub(super) async fn running_handlers(address: SocketAddr) -> Option<u32> {
    let response = request_health(address, "").await?;
    response
        .headers
        .get("x-bramble-running")?
        .to_str()
        .ok()?
        .parse()
        .ok()
}

async fn send_get(address: SocketAddr, path: &str, header_lines: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {address}\r\nUser-Agent: {USER_AGENT}\r\nAccept: */*\r\n\
         {header_lines}Connection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await?;
    Ok(stream)
}

async fn get(address: SocketAddr, path: &str) -> io::Result<Option<u16>> {
    let mut stream = send_get(address, path, "").await?;
    let mut head = [0; 12];
    stream.read_exact(&mut head).await?;
    let status = std::str::from_utf8(&head)
        .ok()
        .filter(|head| head.starts_with("HTTP/1."))
        .and_then(|head| head.get(9..12)?.parse().ok());
    if status.is_none() {
        return Ok(None);
    }
    // Reads to the end, so that the function does not see an aborted response.
    let mut rest = [0; 1024];
    let mut read = 0;
    while read < MAX_RESPONSE_BYTES {
        match stream.read(&mut rest).await? {
            0 => break,
            n => read += n,
        }
    }
    Ok(status)
}

/// Decides whether a probe succeeded. `has_lock_file` is awaited only if needed.
///
/// Unless the user set a path, a server without `/_/health` is ready once it responds at all, and an older watchdog is
/// ready once it has written its lock file.
///
/// # Errors
/// Returns a description of the failure.
pub async fn evaluate(
    outcome: ProbeOutcome,
    probe: &Probe,
    has_lock_file: impl Future<Output = bool>,
) -> Result<(), Message> {
    let is_default = probe.path.is_none();
    match outcome {
        ProbeOutcome::NoResponse(reason) => Err(reason),
        ProbeOutcome::Status(200..=399) => Ok(()),
        ProbeOutcome::Status(404 | 405 | 501) if is_default => Ok(()),
        ProbeOutcome::Status(_) if is_default && has_lock_file.await => Ok(()),
        ProbeOutcome::Status(status) => Err(message!(
            "replicas.probe-status",
            "GET {path} returned {status}",
            path = path(probe),
            status
        )),
    }
}

/// Returns the delay before the next probe of a replica that is not ready after `waited`. Readiness can only be polled,
/// so the delay is a small fraction of the time waited so far.
pub fn pause_before_ready(waited: Duration, probe: &Probe) -> Duration {
    let growing = (waited / 16).max(MIN_PAUSE);
    growing.min(Duration::from_millis(probe.period_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn custom() -> Probe {
        Probe {
            path: Some("/ok".to_owned()),
            ..Probe::default()
        }
    }

    #[tokio::test]
    async fn server_without_the_default_health_path_is_ready() {
        let check = async |status, probe: &Probe, lock| {
            evaluate(ProbeOutcome::Status(status), probe, async move { lock }).await
        };
        assert!(check(200, &Probe::default(), false).await.is_ok());
        assert!(check(404, &Probe::default(), false).await.is_ok());
        assert!(check(404, &custom(), true).await.is_err());
        assert!(check(503, &Probe::default(), false).await.is_err());
    }

    #[tokio::test]
    async fn older_watchdog_is_ready_once_its_lock_file_exists() {
        let result = evaluate(ProbeOutcome::Status(500), &Probe::default(), async { true }).await;
        assert_eq!(result, Ok(()));
        let result = evaluate(ProbeOutcome::Status(500), &Probe::default(), async { false }).await;
        assert_eq!(result.unwrap_err(), "GET /_/health returned 500");
    }

    #[tokio::test]
    async fn probe_reports_why_it_got_no_response() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let quick = Probe {
            timeout_ms: 50,
            ..Probe::default()
        };
        assert_eq!(
            send_probe(address, &quick).await,
            ProbeOutcome::NoResponse("no response to GET /_/health within 50 ms".into())
        );
        drop(listener);
        assert_eq!(
            send_probe(address, &quick).await,
            ProbeOutcome::NoResponse("nothing is listening on its port".into())
        );
    }

    #[tokio::test]
    async fn probe_sends_the_kube_probe_user_agent_and_reads_the_status() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = [0; 1024];
            let n = stream.read(&mut request).await.unwrap();
            stream
                .write_all(b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 2\r\n\r\nno")
                .await
                .unwrap();
            String::from_utf8(request[..n].to_vec()).unwrap()
        });
        assert_eq!(
            send_probe(address, &Probe::default()).await,
            ProbeOutcome::Status(503)
        );
        let request = server.await.unwrap();
        assert!(request.starts_with("GET /_/health HTTP/1.1\r\n") && request.contains("kube-probe"));
    }

    #[tokio::test]
    async fn running_handlers_are_known_only_if_the_server_reports_them() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        for (header, expected) in [("X-Bramble-Running: 2", Some(2)), ("Content-Length: 0", None)] {
            let server = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                _ = stream.read(&mut [0; 1024]).await;
                let response = format!("HTTP/1.1 200 OK\r\n{header}\r\n\r\n");
                stream.write_all(response.as_bytes()).await.unwrap();
            };
            let (count, ()) = tokio::join!(running_handlers(listener.local_addr().unwrap()), server);
            assert_eq!(count, expected);
        }
    }

    #[test]
    fn probes_start_fast_and_slow_down_to_the_configured_period() {
        let probe = Probe::default();
        let pause = |waited| pause_before_ready(Duration::from_millis(waited), &probe).as_millis();
        assert_eq!([0, 160, 1600, 600_000].map(pause), [1, 10, 100, 2000]);
    }
}
