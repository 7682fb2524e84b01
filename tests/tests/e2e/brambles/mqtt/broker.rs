//! Mosquitto, and a proxy that makes it look like a broker without MQTT 5.

use std::{
    fs::{self, File},
    io::{self, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    process::{Child, Command},
    sync::mpsc,
    thread,
};

use serde_json::json;
use tests::{demo::wait_for, reserved::Reserved};

/// A Mosquitto broker. With both MQTT 5 and 3.1.1, it delivers a message once for each matching subscription.
pub(super) struct Broker {
    process: Child,
    /// The plain port, followed by one TLS port per certificate.
    pub(super) ports: Vec<u16>,
    login: &'static [&'static str],
    folder: tempfile::TempDir,
    _reserved: Vec<Reserved>,
}

impl Broker {
    /// Starts a broker that requires a password, with a TLS port for each pair of certificate and key.
    pub(super) fn start(certificates: &[(String, String)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let passwords = folder.path().join("passwords");
        let status = Command::new("mosquitto_passwd")
            .args(["-c", "-b"])
            .arg(&passwords)
            .args(["garden", "s3cret"])
            .status();
        assert!(status.unwrap().success());
        let access = format!("allow_anonymous false\npassword_file {}", passwords.display());
        Self::spawn(folder, &access, certificates)
    }

    /// Starts a broker that allows anonymous clients but denies subscriptions to `#`.
    pub(super) fn with_denied_wildcard() -> Self {
        let libraries = fs::read_dir("/usr/lib")
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let mut plugins = libraries.map(|folder| folder.join("mosquitto_dynamic_security.so"));
        let plugin = plugins
            .find(|plugin| plugin.exists())
            .expect("Mosquitto's plugin");
        let rules = json!({
            "defaultACLAccess": {"publishClientSend": true, "publishClientReceive": true, "subscribe": true, "unsubscribe": true},
            "anonymousGroup": "all",
            "clients": [],
            "groups": [{"groupname": "all", "roles": [{"rolename": "limited"}]}],
            "roles": [{"rolename": "limited", "acls": [{"acltype": "subscribeLiteral", "topic": "#", "allow": false}]}],
        });
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("rules");
        fs::write(&file, rules.to_string()).unwrap();
        let (plugin, file) = (plugin.display(), file.display());
        let access = format!("allow_anonymous true\nplugin {plugin}\nplugin_opt_config_file {file}");
        let mut broker = Self::spawn(folder, &access, &[]);
        broker.login = &[];
        broker
    }

    fn spawn(folder: tempfile::TempDir, access: &str, certificates: &[(String, String)]) -> Self {
        let file = |name: &str| folder.path().join(name);
        let reserved: Vec<_> = (0..=certificates.len()).map(|_| Reserved::new()).collect();
        let ports: Vec<_> = reserved
            .iter()
            .map(|reservation| reservation.address.port())
            .collect();
        let mut settings = format!(
            "listener {} 127.0.0.1\n{access}\nuser root\nallow_duplicate_messages true\nlog_timestamp false\n\
             log_type subscribe\nlog_type unsubscribe\n",
            ports[0],
        );
        for ((certificate, key), port) in certificates.iter().zip(&ports[1..]) {
            let files = (file(&format!("{port}.crt")), file(&format!("{port}.key")));
            fs::write(&files.0, certificate).unwrap();
            fs::write(&files.1, key).unwrap();
            settings += &format!(
                "listener {port} 127.0.0.1\ncertfile {}\nkeyfile {}\n",
                files.0.display(),
                files.1.display()
            );
        }
        fs::write(file("settings"), settings).unwrap();
        let process = Command::new("mosquitto")
            .arg("-c")
            .arg(file("settings"))
            .stderr(File::create(file("log")).unwrap())
            .spawn()
            .unwrap();
        Self {
            process,
            ports,
            login: &["-u", "garden", "-P", "s3cret"],
            folder,
            _reserved: reserved,
        }
    }

    /// Runs a Mosquitto command-line client with QoS 1, retrying until the broker accepts the connection.
    pub(super) fn run(&self, client: &str, arguments: &[&str]) {
        let port = self.ports[0].to_string();
        wait_for("the broker to accept a client", || {
            let status = Command::new(client)
                .args(["-h", "127.0.0.1", "-p", &port, "-q", "1"])
                .args(self.login)
                .args(arguments)
                .status();
            status.unwrap().success().then_some(())
        });
    }

    pub(super) fn publish(&self, topic: &str, message: &str, extra_arguments: &[&str]) {
        self.run(
            "mosquitto_pub",
            &[&["-t", topic, "-m", message], extra_arguments].concat(),
        );
    }

    /// Returns the log, which has a `CLIENT QOS FILTER` line per subscription and a `CLIENT FILTER` line per
    /// unsubscription.
    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

/// Starts a proxy that rejects MQTT 5 clients, like an old broker. Returns its port and a receiver that is notified of
/// each accepted client.
pub(super) fn start_mqtt3_proxy(broker: u16) -> (u16, mpsc::Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for client in listener.incoming() {
            let mut client = client.unwrap();
            // Read the start of the CONNECT packet: its type, its length, the length-prefixed name `MQTT`, and the
            // protocol version.
            let mut header = [0; 9];
            client.read_exact(&mut header).unwrap();
            if header[8] != 4 {
                _ = client.write_all(&[0x20, 2, 0, 1]);
                continue;
            }
            let mut server = TcpStream::connect(("127.0.0.1", broker)).unwrap();
            server.write_all(&header).unwrap();
            let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            thread::spawn(move || {
                _ = io::copy(&mut from, &mut to);
                _ = to.shutdown(Shutdown::Both);
            });
            thread::spawn(move || {
                _ = io::copy(&mut server, &mut client);
                _ = client.shutdown(Shutdown::Both);
            });
            // The test may have ended.
            _ = sender.send(());
        }
    });
    (port, receiver)
}
