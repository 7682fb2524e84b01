//! The ready-made apps. Their Compose files are in the folder `store`.

use api::{
    Memory, Message, Platform,
    apps::{File, Project, Service},
    message,
};

/// A ready-made app.
#[derive(Debug)]
pub struct Entry {
    /// The suggested name.
    pub name: &'static str,
    /// The product's name.
    pub title: &'static str,
    /// A short description of the app.
    pub description: Message,
    /// The Compose file and its supporting files.
    pub project: Project,
    /// The images that the app uses.
    pub images: Vec<String>,
    /// The platforms supported by every image. Empty means all platforms.
    pub platforms: Vec<Platform>,
    /// The memory that the app reserves.
    pub memory: Memory,
}

/// Returns all entries.
pub fn entries() -> Vec<Entry> {
    let only_64_bit = |entry| Entry {
        platforms: vec![
            Platform::new("linux", "arm64", ""),
            Platform::new("linux", "amd64", ""),
        ],
        ..entry
    };
    let mut grafana = entry(
        "grafana",
        "Grafana",
        include_str!("../store/grafana.yaml"),
        message!(
            "compose.store-grafana",
            "Dashboards on port 3000, with Prometheus and Bramble's own dashboard. Sign in as admin."
        ),
    );
    let content = include_bytes!("../../../docs/operating/grafana-dashboard.json").to_vec();
    grafana.project.files.insert(
        "bramble.json".to_owned(),
        File {
            content,
            ..File::default()
        },
    );
    vec![
        entry(
            "mosquitto",
            "Mosquitto",
            include_str!("../store/mosquitto.yaml"),
            message!(
                "compose.store-mosquitto",
                "An MQTT broker for sensors and functions, on port 1883. It works without Internet access."
            ),
        ),
        entry(
            "postgres",
            "PostgreSQL",
            include_str!("../store/postgres.yaml"),
            message!(
                "compose.store-postgres",
                "A relational database. Functions connect to the app's name on port 5432."
            ),
        ),
        only_64_bit(entry(
            "mariadb",
            "MariaDB",
            include_str!("../store/mariadb.yaml"),
            message!(
                "compose.store-mariadb",
                "A relational database that is compatible with MySQL. Functions connect to the app's name on port 3306."
            ),
        )),
        entry(
            "valkey",
            "Valkey",
            include_str!("../store/valkey.yaml"),
            message!(
                "compose.store-valkey",
                "A key-value database that is compatible with Redis. Functions connect to the app's name on port 6379."
            ),
        ),
        only_64_bit(entry(
            "influxdb",
            "InfluxDB",
            include_str!("../store/influxdb.yaml"),
            message!(
                "compose.store-influxdb",
                "A database for measurements over time, with a web interface on port 8086. Sign in as admin."
            ),
        )),
        grafana,
    ]
}

fn entry(name: &'static str, title: &'static str, compose: &str, description: Message) -> Entry {
    let project = Project {
        compose: compose.to_owned(),
        ..Project::default()
    };
    with_requirements(Entry {
        name,
        title,
        description,
        project,
        images: Vec::new(),
        platforms: Vec::new(),
        memory: Memory::ZERO,
    })
}

/// Fills in `images` and `memory` from the entry's Compose file.
fn with_requirements(entry: Entry) -> Entry {
    let mut reader = crate::reader::Reader::new(&entry.project);
    let services = crate::app::read(&mut reader, Some(entry.name))
        .unwrap_or_default()
        .services;
    Entry {
        memory: services
            .values()
            .map(Service::memory_request)
            .fold(Memory::ZERO, Memory::saturating_add),
        images: services.into_values().map(|service| service.image).collect(),
        ..entry
    }
}
