//! Tests the servers in the app store, including their published ports, host names and volumes.

use std::{fs, net::UdpSocket, process::Command, time::Duration};

use serde_json::{Value, json};
use tests::apps::Bramble;

use super::{FILES, Operator, deploy, post, sign_in, start};

/// Two additional Compose services. One is a UDP echo server. The other waits for PostgreSQL and counts its own runs in
/// the database.
const COUNTER: &str = "
  echo:
    image: debian-tools:test
    command: socat UDP-RECVFROM:7,fork EXEC:cat
    ports: ['7007:7/udp']
    stop_signal: SIGKILL
  visit:
    image: debian-postgres:test
    entrypoint: [sh, -c, 'PGPASSWORD=$$(cat /run/secrets/password) psql -At -h postgres -U app -f /visit.sql']
    volumes: [./visit.sql:/visit.sql:ro]
    secrets: [password]
    depends_on:
      postgres: {condition: service_healthy}
secrets:
  password: {environment: POSTGRES_PASSWORD}
volumes:";

const VISIT: &str = "CREATE TABLE IF NOT EXISTS visits (); INSERT INTO visits DEFAULT VALUES;
SELECT 'visit ' || count(*) FROM visits;";

/// Returns the Compose file of an app store entry, changed to use a test image built from Debian's package.
fn from_store(bramble: &Bramble, name: &str) -> String {
    let store = bramble.send("GET", "/api/v1/app-store", &Value::Null).json();
    let entry = store
        .as_array()
        .unwrap()
        .iter()
        .find(|entry| entry["name"] == name);
    let compose = entry.unwrap()["project"]["compose"].as_str().unwrap();
    let image = compose.lines().find(|line| line.contains("image:")).unwrap();
    bramble.push(name);
    compose.replace(image, &format!("    image: debian-{name}:test"))
}

/// Runs a Mosquitto client on another computer, and returns its output if it succeeds.
fn mqtt(bramble: &Bramble, host: usize, program: &str, args: &str) -> Option<String> {
    let mut command = Command::new(program);
    command.args([
        "-h",
        &bramble.lan.hosts[host].address().to_string(),
        "-t",
        "garden",
        "-q",
        "1",
    ]);
    let output = bramble
        .lan
        .on_laptop(|| command.args(args.split(' ')).output().unwrap());
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

fn assert_udp_echo_on_every_host(bramble: &Bramble) {
    let socket = bramble.lan.on_laptop(|| UdpSocket::bind("0.0.0.0:0").unwrap());
    socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    for host in &bramble.lan.hosts {
        let (address, mut reply) = (host.address(), [0; 64]);
        socket.connect((address, 7007)).unwrap();
        bramble.wait(&format!("an echo from {address}"), || {
            socket.send(&address.octets()).ok()?;
            let length = socket.recv(&mut reply).ok()?;
            (reply[..length] == address.octets()).then_some(())
        });
    }
}

#[test]
fn app_is_reachable_only_from_allowed_namespaces() {
    let Some(bramble) = start(1) else { return };
    bramble.push("tools");
    let greeter = FILES.replace(
        "[sleep, infinity]",
        "[socat, 'TCP-LISTEN:7,fork', 'EXEC:echo hello']",
    );
    deploy(&bramble, "files", &greeter, 0);

    let function = json!({"service": "caller", "image": "bramble/echo:latest"});
    bramble.change("POST", "/system/functions", &function);
    // Connects to `address` from the function container's network namespace. Names resolve through that container's
    // hosts file.
    let greeting = |address: &str| {
        let engine = bramble.engine(0);
        let id = engine
            .docker(&["ps", "-q", "--filter", "label=bramble.function"])
            .ok()?;
        let network = format!("--network=container:{}", id.lines().next()?);
        let target = format!("TCP:{address}:7,connect-timeout=2");
        engine
            .docker(&[
                "run",
                "--rm",
                &network,
                "debian-tools:test",
                "socat",
                "-u",
                &target,
                "-",
            ])
            .ok()
    };
    let allow = |namespaces: Value| {
        bramble.change(
            "PUT",
            "/api/v1/apps/files/access",
            &json!({"namespaces": namespaces}),
        )
    };
    allow(json!(["openfaas-fn"]));
    for name in ["keeper.files", "files"] {
        bramble.wait("a greeting", || greeting(name).filter(|text| text == "hello"));
    }
    let own_address = bramble.exec("files", "hostname -i");
    assert_eq!(
        greeting(&own_address),
        None,
        "only the node connects to the container"
    );
    allow(json!([]));
    bramble.wait("the app to be closed", || {
        greeting("198.18.1.1").filter(String::is_empty)
    });

    bramble.exec("files", "head -c 3000000 /dev/urandom >/data/noise");
    bramble.wait("the volume's size", || {
        (bramble.app("files")["volumes"][0]["bytes"].as_u64()? >= 3_000_000).then_some(())
    });
    post(&bramble, "/api/v1/apps/files/stop");
    bramble.wait_for_status("files", "stopped");
    let volume = bramble.copies("files")[0].1.join("volumes/data");
    fs::remove_dir_all(&volume).unwrap();
    post(&bramble, "/api/v1/apps/files/start");
    bramble.wait_for_status("files", "failing");
    let app = bramble.app("files");
    assert!(
        app["sentence"]["text"]
            .as_str()
            .unwrap()
            .contains("The volume data is missing"),
        "{app}"
    );
    assert!(bramble.containers("files").is_empty() && !volume.exists());
}

mod long {
    use super::*;

    #[test]
    fn moved_app_keeps_its_data_and_stays_reachable_by_name_and_port() {
        let Some(bramble) = start(2) else { return };
        let operator = Operator::new();
        sign_in(&operator, &bramble, 0);
        let (first, second) = (bramble.name(0), bramble.name(1));

        // Mosquitto's image is built in, so it does not need to be pushed.
        operator.succeeds(&format!(
            "app up --store mosquitto -e MQTT_PASSWORD=s3cret --node {first}"
        ));
        let login = "-u bramble -P s3cret";
        assert!(mqtt(&bramble, 1, "mosquitto_pub", "-m anonymous").is_none());
        mqtt(&bramble, 1, "mosquitto_pub", &format!("{login} -r -m moist")).unwrap();
        operator.succeeds(&format!("app move mosquitto --node {second}"));
        for host in [0, 1] {
            let retained = mqtt(&bramble, host, "mosquitto_sub", &format!("{login} -C 1 -W 20"));
            assert_eq!(retained.unwrap(), "moist\n");
        }
        let conflict = operator.run("app up --store mosquitto --name second -e MQTT_PASSWORD=x");
        assert!(
            conflict
                .err
                .contains("1883/tcp is already used by the app mosquitto"),
            "{conflict:?}"
        );

        bramble.push("tools");
        let postgres = from_store(&bramble, "postgres").replace("10s", "1s");
        operator.write_file("compose.yaml", &postgres.replace("\nvolumes:", COUNTER));
        operator.write_file("visit.sql", VISIT);
        operator.write_file(".env", "POSTGRES_PASSWORD=hunter2\n");
        operator.succeeds(&format!("app up compose.yaml --name shop --node {first}"));
        let wait_for_visit = |number: u32| {
            bramble.wait(&format!("visit {number}"), || {
                operator
                    .succeeds("app logs shop visit")
                    .contains(&format!("visit {number}"))
                    .then_some(())
            });
        };
        wait_for_visit(1);
        assert_udp_echo_on_every_host(&bramble);
        operator.succeeds(&format!("app move shop --node {second}"));
        wait_for_visit(2);
        assert_udp_echo_on_every_host(&bramble);

        operator.succeeds("app remove shop");
        bramble.wait("the containers to be removed", || {
            bramble.containers("shop").is_empty().then_some(())
        });
        assert!(operator.succeeds("app volumes").contains("shop"));
        operator.succeeds("app up compose.yaml --name shop");
        wait_for_visit(3);
        operator.succeeds("app remove shop --volumes");
        bramble.wait("the volumes to be deleted", || {
            bramble.copies("shop").is_empty().then_some(())
        });
        for host in &bramble.lan.hosts {
            assert!(!host.log().contains("hunter2") && !host.log().contains("s3cret"));
        }
    }

    #[test]
    fn mariadb_from_the_app_store_stays_healthy_after_a_backup() {
        let Some(bramble) = start(1) else { return };
        let variables = json!({"MARIADB_PASSWORD": "one", "MARIADB_ROOT_PASSWORD": "two"});
        let request = json!({"compose": from_store(&bramble, "mariadb"), "variables": variables});
        bramble.change("PUT", "/api/v1/apps/db", &request);
        bramble.wait_for_status("db", "running");
        let query = "mariadb -h 127.0.0.1 -u app -pone -Ne 'SELECT DATABASE()' app";
        assert_eq!(bramble.exec("db", query), "app");

        // A backup pauses the service, which must not cause it to be reported as unhealthy afterwards.
        bramble.change(
            "POST",
            "/api/v1/backup",
            &json!({"passphrase": "five random words are good"}),
        );
        let (_, id) = bramble.containers("db").remove(0);
        let host = bramble.wait_for_status("db", "running");
        // The open file limit must be modest, because some servers allocate memory in proportion to it.
        let format = "{{range .HostConfig.Ulimits}}{{.Hard}}{{end}}";
        let open_files = bramble.engine(host).docker(&["inspect", "--format", format, &id]);
        assert!(open_files.unwrap().parse::<u32>().unwrap() <= 65_536);
        let last_check = || {
            let format = "{{range .State.Health.Log}}{{.End}}{{end}}";
            bramble.engine(host).docker(&["inspect", "--format", format, &id])
        };
        let before = last_check();
        bramble.wait("the next health check", || {
            assert_eq!(bramble.app("db")["status"], "running");
            last_check() != before
        });
    }
}
