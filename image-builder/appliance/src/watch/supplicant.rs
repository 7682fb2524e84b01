//! Reads the state and events of `wpa_supplicant` from its control socket.

use std::{
    fs, io,
    os::unix::net::UnixDatagram,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use appliance::status::join::{History, Radio, ScanResult, unescape};

/// The time limit for a reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum number of access points or clients to list.
const MAX_ENTRIES: usize = 500;

/// A connection that is opened again whenever `wpa_supplicant` restarts.
pub(super) struct Supplicant {
    /// The path of the control socket.
    path: PathBuf,
    socket: Option<UnixDatagram>,
    pub(super) history: History,
}

impl Supplicant {
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            socket: None,
            history: History::default(),
        }
    }

    /// Reads and records events for `duration`. Events must be read regularly, or `wpa_supplicant` stops sending them.
    pub(super) fn listen(&mut self, duration: Duration) {
        let deadline = Instant::now() + duration;
        // Replies that arrive after their time limit are discarded here.
        while self.receive(deadline).is_ok() {}
        thread::sleep(deadline.saturating_duration_since(Instant::now()));
    }

    /// Returns the state of the Wi-Fi radio in client mode.
    pub(super) fn radio(&mut self) -> io::Result<Radio> {
        let status = self.request("STATUS")?;
        if field(&status, "wpa_state") == Some("COMPLETED") {
            return Ok(Radio::Joined(unescape(
                field(&status, "ssid").unwrap_or_default(),
            )));
        }
        // Query access points one at a time, because SCAN_RESULTS is truncated at 4 KiB and a school has too many for
        // that. The mask selects the ID, flags and name.
        let mut seen = Vec::new();
        let mut reply = self.request("BSS FIRST MASK=0x1801")?;
        while let Some(id) = field(&reply, "id").filter(|_| seen.len() < MAX_ENTRIES) {
            seen.push(ScanResult {
                ssid: unescape(field(&reply, "ssid").unwrap_or_default()),
                flags: field(&reply, "flags").unwrap_or_default().to_owned(),
            });
            reply = self.request(&format!("BSS NEXT-{id} MASK=0x1801"))?;
        }
        let supports_wpa3 = self.request("GET_CAPABILITY auth_alg")?.contains("SAE");
        Ok(Radio::Searching { seen, supports_wpa3 })
    }

    /// Returns the number of devices that are connected to the access point.
    pub(super) fn clients(&mut self) -> io::Result<usize> {
        let mut count = 0;
        let mut reply = self.request("STA-FIRST")?;
        for _ in 0..MAX_ENTRIES {
            let (Some(mac), Some(flags)) = (reply.lines().next(), field(&reply, "flags")) else {
                break;
            };
            count += usize::from(flags.contains("[ASSOC]"));
            reply = self.request(&format!("STA-NEXT {mac}"))?;
        }
        Ok(count)
    }

    fn request(&mut self, command: &str) -> io::Result<String> {
        if self.socket.is_none() {
            self.connect()?;
        }
        let socket = self.socket.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        if let Err(error) = socket.send(command.as_bytes()) {
            self.socket = None;
            return Err(error);
        }
        let deadline = Instant::now() + REPLY_TIMEOUT;
        loop {
            if let Some(reply) = self.receive(deadline)? {
                return Ok(reply);
            }
        }
    }

    fn connect(&mut self) -> io::Result<()> {
        // Bind outside the control socket's directory, which `wpa_supplicant` creates and removes.
        let client_path = self.path.parent().unwrap_or(&self.path).with_extension("client");
        _ = fs::remove_file(&client_path);
        let socket = UnixDatagram::bind(client_path)?;
        socket.set_write_timeout(Some(REPLY_TIMEOUT))?;
        socket.connect(&self.path)?;
        (self.socket, self.history) = (Some(socket), History::default());
        self.request("ATTACH").map(drop)
    }

    /// Waits until `deadline` for a message. Returns a reply, or records an event and returns `None`.
    fn receive(&mut self, deadline: Instant) -> io::Result<Option<String>> {
        let socket = self.socket.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        // Once the deadline has passed, the timeout is zero. `set_read_timeout` rejects that with an error, which ends
        // the wait.
        socket.set_read_timeout(Some(deadline.saturating_duration_since(Instant::now())))?;
        let mut bytes = [0; 4096];
        let length = socket.recv(&mut bytes)?;
        let message = String::from_utf8_lossy(&bytes[..length]);
        match message.strip_prefix('<').and_then(|rest| rest.split_once('>')) {
            Some((_, event)) => {
                self.history.record(event);
                Ok(None)
            }
            None => Ok(Some(message.into_owned())),
        }
    }
}

/// Returns the value of a `key=value` line.
fn field<'a>(reply: &'a str, key: &str) -> Option<&'a str> {
    reply
        .lines()
        .find_map(|line| line.strip_prefix(key)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use appliance::{card::Wifi, status::join::explain};

    use super::*;

    #[test]
    fn replies_and_interleaved_events_are_both_processed() {
        let run = tempfile::tempdir().unwrap();
        fs::create_dir(run.path().join("wifi")).unwrap();
        let path = run.path().join("wifi/wlan0");
        let mut supplicant = Supplicant::new(path.clone());
        assert!(supplicant.radio().is_err());
        let server = UnixDatagram::bind(path).unwrap();
        let script: [(&str, &[&str]); 9] = [
            ("ATTACH", &["OK\n"]),
            (
                "STATUS",
                &[
                    "<3>Trying to associate with SSID 'B'",
                    "<3>CTRL-EVENT-ASSOC-REJECT status_code=17",
                    "wpa_state=SCANNING\n",
                ],
            ),
            ("BSS FIRST", &["id=3\nflags=[WEP][ESS]\nssid=A\n"]),
            ("BSS NEXT-3 ", &["id=7\nflags=[ESS]\nssid=B\n"]),
            ("BSS NEXT-7 ", &[""]),
            ("GET_CAPABILITY", &["OPEN SHARED LEAP SAE"]),
            (
                "STA-FIRST",
                &["02:00:00:00:01:00\nflags=[AUTH][ASSOC][AUTHORIZED]\n"],
            ),
            (
                "STA-NEXT 02:00:00:00:01:00",
                &["02:00:00:00:02:00\nflags=[AUTH]\n"],
            ),
            ("STA-NEXT 02:00:00:00:02:00", &[""]),
        ];
        let serving = thread::spawn(move || {
            for (command, messages) in script {
                let mut bytes = [0; 64];
                let (_, client) = server.recv_from(&mut bytes).unwrap();
                assert!(bytes.starts_with(command.as_bytes()), "{command}");
                for message in messages {
                    server.send_to_addr(message.as_bytes(), &client).unwrap();
                }
            }
        });
        let radio = supplicant.radio().unwrap();
        let networks = [Wifi::new("B".into(), None, false).unwrap()];
        assert!(explain(&networks, true, &radio, &supplicant.history, false)[0].contains("is full"));
        assert_eq!(supplicant.clients().unwrap(), 1);
        serving.join().unwrap();
    }
}
