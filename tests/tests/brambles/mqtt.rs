//! Functions that run for the messages of a real MQTT broker, mosquitto.

use std::{
    fs,
    io::{self, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    process::{Child, Command},
    sync::mpsc,
    thread,
};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::{Value, json};
use tests::{
    demo::{Client, Demo, PATIENCE, wait_for},
    reserved::Reserved,
};

/// A broker that wants a password.
struct Broker {
    process: Child,
    /// One for plain connections, then one for each certificate.
    ports: Vec<u16>,
    _folder: tempfile::TempDir,
    _reserved: Vec<Reserved>,
}

impl Broker {
    /// With a port for each of these certificates, which come with their keys.
    fn start(certificates: &[(String, String)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str| folder.path().join(name);
        let made = Command::new("mosquitto_passwd")
            .args(["-c", "-b"])
            .arg(file("passwords"))
            .args(["garden", "s3cret"])
            .status();
        assert!(made.unwrap().success());
        let reserved: Vec<_> = (0..=certificates.len()).map(|_| Reserved::new()).collect();
        let ports: Vec<_> = reserved.iter().map(|one| one.address.port()).collect();
        let passwords = file("passwords");
        let mut settings = format!(
            "listener {} 127.0.0.1\nallow_anonymous false\npassword_file {}\nuser root\n",
            ports[0],
            passwords.display()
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
            .spawn()
            .unwrap();
        Self {
            process,
            ports,
            _folder: folder,
            _reserved: reserved,
        }
    }

    fn publish(&self, topic: &str, message: &str, more: &[&str]) {
        let port = self.ports[0].to_string();
        let sent = || {
            let login = ["-u", "garden", "-P", "s3cret", "-q", "1"];
            let publish = Command::new("mosquitto_pub")
                .args(["-h", "127.0.0.1", "-p", &port, "-t", topic, "-m", message])
                .args(login)
                .args(more)
                .status();
            publish.unwrap().success().then_some(())
        };
        wait_for("the broker to take a message", sent);
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

/// Makes a broker look old: refuses clients that speak MQTT 5, and tells of each other one. Returns its port.
fn grow_old(broker: u16) -> (u16, mpsc::Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (tell, told) = mpsc::channel();
    thread::spawn(move || {
        for client in listener.incoming() {
            let mut client = client.unwrap();
            // Type, length, the name `MQTT` with its own length, and the version.
            let mut begins = [0; 9];
            client.read_exact(&mut begins).unwrap();
            if begins[8] != 4 {
                _ = client.write_all(&[0x20, 2, 0, 1]);
                continue;
            }
            let mut server = TcpStream::connect(("127.0.0.1", broker)).unwrap();
            server.write_all(&begins).unwrap();
            let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            thread::spawn(move || {
                _ = io::copy(&mut from, &mut to);
                _ = to.shutdown(Shutdown::Both);
            });
            thread::spawn(move || io::copy(&mut server, &mut client));
            // The test may have ended.
            _ = tell.send(());
        }
    });
    (port, told)
}

fn trigger(client: &Client, function: &str) -> Value {
    let path = format!("/api/v1/functions/openfaas-fn/{function}");
    client.get(&path).json()["trigger"].clone()
}

fn set_secret(client: &Client, method: &str, name: &str, value: &str) {
    let secret = json!({"name": name, "value": value}).to_string();
    let answer = client.send(method, "/system/secrets", secret);
    assert_eq!(answer.status, 202, "{}", answer.text());
}

fn runs(client: &Client, function: &str) -> Option<f64> {
    let status = client.get(&format!("/system/function/{function}")).json();
    status["invocationCount"].as_f64()
}

#[test]
fn a_function_runs_for_each_message_of_its_topics() {
    let (demo, broker) = (Demo::builder().nodes(1).start(), Broker::start(&[]));
    let client = demo.client();
    // It complains about a file that is named like what it is told.
    let says = "sh -c 'cat /$Http_X_Topic/$Http_X_Mqtt_Unit/$Http_Content_Type; echo'";
    demo.deploy(json!({
        "service": "water", "image": "bramble/sh:latest", "envProcess": says,
        "annotations": {"topic": "garden/+/moist, other"},
    }));
    demo.deploy(
        json!({"service": "log", "image": "bramble/env:latest", "annotations": {"topic": "garden/#"}}),
    );
    let water = trigger(&client, "water");
    let by = water["by"].as_str().unwrap();
    assert!(
        by.starts_with("the topics garden/+/moist, other of a connector"),
        "{by}"
    );
    assert!(water["problem"].is_null(), "{water}");

    let address = format!("mqtt://garden:s3cret@127.0.0.1:{}", broker.ports[0]);
    set_secret(&client, "POST", "mqtt-broker", &address);
    assert_eq!(
        trigger(&client, "water")["by"],
        "the MQTT topics garden/+/moist, other"
    );
    demo.wait("the subscription", || {
        trigger(&client, "water")["problem"].is_null().then_some(())
    });
    let told = client.get("/api/v1/mqtt");
    assert!(told.json()["is_connected"] == true && !told.text().contains("s3cret"));
    broker.publish("garden/3/dry", "for the log", &[]);
    let unit = ["-D", "publish", "user-property", "unit", "percent"];
    let kind = ["-D", "publish", "content-type", "text/plain"];
    broker.publish("garden/3/moist", "12", &[&unit[..], &kind].concat());
    broker.publish("other", "", &[]);
    demo.wait("all runs", || {
        let is_done = client.get("/api/v1/calls").json() == json!([]);
        let counts = (runs(&client, "water"), runs(&client, "log"));
        (is_done && counts >= (Some(2.0), Some(2.0))).then_some(())
    });
    assert_eq!(
        (runs(&client, "water"), runs(&client, "log")),
        (Some(2.0), Some(2.0)),
        "once for each message, although the topics overlap"
    );
    assert!(trigger(&client, "water")["last"].is_string());
    demo.wait("what the function was told", || {
        let log = client.get("/system/logs?name=water&follow=false").text();
        log.contains("cat: /garden/3/moist/percent/text/plain")
            .then_some(())
    });
    let removed = client.send("DELETE", "/system/secrets", r#"{"name":"mqtt-broker"}"#);
    assert_eq!(
        removed.text(),
        "Messages of the MQTT broker no longer run: log, water."
    );
}

#[test]
fn encrypted_brokers_and_old_ones_are_understood() {
    // As people make one by hand: it is its own authority, and names another host.
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(["broker.garden".to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let own = params.self_signed(&key).unwrap().pem();
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let signed_key = KeyPair::generate().unwrap();
    let signed = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let signed = signed.signed_by(&signed_key, &authority).unwrap().pem();
    let broker = Broker::start(&[
        (own.clone(), key.serialize_pem()),
        (signed, signed_key.serialize_pem()),
    ]);

    let demo = Demo::builder().nodes(1).start();
    let client = demo.client();
    demo.deploy(json!({"service": "bell", "image": "bramble/env:latest", "annotations": {"topic": "door"}}));
    let problem = || trigger(&client, "bell")["problem"].clone();
    let is_refused = || {
        let problem = problem();
        let names_the_cure = problem.as_str()?.contains("the secret mqtt-broker-ca");
        names_the_cure.then_some(())
    };
    let rings = |times: f64| {
        demo.wait("the connection", || problem().is_null().then_some(()));
        broker.publish("door", "open", &[]);
        demo.wait("the bell", || {
            (runs(&client, "bell") == Some(times)).then_some(())
        });
    };
    let at = |scheme: &str, port: u16| format!("{scheme}://garden:s3cret@127.0.0.1:{port}");

    set_secret(&client, "POST", "mqtt-broker-ca", &authority.pem());
    set_secret(&client, "POST", "mqtt-broker", &at("mqtts", broker.ports[1]));
    demo.wait("a certificate that nobody knows", is_refused);
    set_secret(&client, "PUT", "mqtt-broker-ca", &own);
    rings(1.0);
    set_secret(&client, "PUT", "mqtt-broker-ca", &authority.pem());
    demo.wait("a certificate that is not known any more", is_refused);
    set_secret(&client, "PUT", "mqtt-broker", &at("mqtts", broker.ports[2]));
    rings(2.0);

    let (old, connected) = grow_old(broker.ports[0]);
    set_secret(&client, "PUT", "mqtt-broker", &at("mqtt", old));
    connected.recv_timeout(PATIENCE).unwrap();
    rings(3.0);
}
