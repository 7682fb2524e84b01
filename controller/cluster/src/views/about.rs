//! Describes one node for users: its board and its condition.

use std::time::Duration;

use api::{
    Message,
    human::{bytes, duration},
    message,
    nodes::sensors::{Card, CardKind, Link, Sensors},
    v1::{Fact, Node},
};

/// Returns the known facts about `node`, in display order.
pub fn about(node: &Node) -> Vec<Fact> {
    let mut facts = Facts::default();
    facts.board(node);
    facts.system(node);
    let uptime = node.uptime_seconds.map(|up| duration(Duration::from_secs(up)));
    facts.add(message!("facts.uptime", "Uptime"), uptime);
    let temperature = node.temperature_c.map(|c| format!("{c:.0} °C"));
    facts.add(message!("facts.temperature", "Temperature"), temperature);
    if let Some(sensors) = &node.sensors {
        facts.sensors(sensors);
    }
    facts.add(message!("facts.disk", "Disk"), node.disk_free_bytes.map(free));
    facts.devices(node);
    facts.0
}

#[derive(Default)]
struct Facts(Vec<Fact>);

impl Facts {
    /// Adds a fact whose value is the comma-separated `parts`. Does nothing if `parts` is empty.
    fn add(&mut self, title: Message, parts: impl IntoIterator<Item = impl Into<Message>>) {
        let words = Message::join(", ", parts.into_iter().map(Into::into));
        if !words.is_empty() {
            self.0.push(Fact { title, words });
        }
    }

    fn board(&mut self, node: &Node) {
        let details = &node.details;
        let mut board = vec![match node.board.as_str() {
            "unknown board" => message!("facts.unknown-board", "unknown board"),
            name => name.into(),
        }];
        if let Some(version) = &details.version {
            board.push(message!("facts.board-version", "version {version}", version));
        }
        if let Some(code) = &details.revision {
            board.push(message!("facts.board-revision", "revision {code}", code));
        }
        self.add(message!("facts.board", "Board"), board);
        self.add(message!("facts.serial", "Serial number"), node.serial.clone());

        let mut processor = Vec::from_iter(details.processor.as_deref().map(Message::from));
        processor.push(message!(
            "facts.core-count",
            ["1 core", "{count} cores"],
            count = node.cores
        ));
        if let Some(mhz) = node.sensors.as_ref().and_then(|sensors| sensors.frequency_mhz) {
            processor.push(message!("facts.frequency", "currently {mhz} MHz", mhz));
        }
        self.add(message!("facts.processor", "Processor"), processor);

        let mut memory = Vec::new();
        if let Some(size) = details.memory_fitted.map(|fitted| bytes(fitted.bytes())) {
            memory.push(message!("facts.memory-installed", "{size} installed", size));
        }
        let size = bytes(node.memory_bytes);
        memory.push(message!("facts.memory-usable", "{size} usable", size));
        memory.extend(node.memory_available_bytes.map(free));
        self.add(message!("facts.memory", "Memory"), memory);
    }

    fn system(&mut self, node: &Node) {
        let mut system = vec![Message::from(node.os.as_str())];
        if node.page_bytes > 0 {
            let size = bytes(node.page_bytes.into());
            system.push(message!("facts.page-size", "page size {size}", size));
        }
        self.add(message!("facts.system", "System"), system);
        let software = message!(
            "facts.version-and-engine",
            "Bramble {version}, {engine} engine",
            version = node.version,
            engine = node.engine
        );
        self.add(message!("facts.software", "Software"), [software]);
        self.add(
            message!("facts.platforms", "Image platforms"),
            node.platforms.clone(),
        );
        self.add(message!("facts.address", "Address"), [node.address.as_str()]);
    }

    fn sensors(&mut self, sensors: &Sensors) {
        self.add(message!("facts.power", "Power supply"), power(sensors));
        self.add(message!("facts.cpu-speed", "CPU speed"), speed(sensors));
        let fan = sensors.fan_unsupported.then(|| {
            message!(
                "facts.fan-unsupported",
                "this image cannot drive the Pi 5's fan; the firmware prevents overheating by slowing the CPU \
                 instead"
            )
        });
        self.add(message!("facts.fan", "Fan"), fan);
        let pressure = sensors.memory_pressure_percent.map(|percent| {
            let percent = format!("{percent:.1}");
            message!("facts.pressure-percent", "{percent}% of the last minute", percent)
        });
        self.add(message!("facts.pressure", "Memory pressure"), pressure);
        let limits = sensors.memory_limits.map(|enforced| {
            if enforced {
                message!("facts.limits-enforced", "enforced")
            } else {
                message!("facts.limits-not-enforced", "not enforced")
            }
        });
        self.add(message!("facts.limits", "Memory limits"), limits);
        if let Some(card) = &sensors.card {
            self.card(card);
        }
        let links = Message::join("; ", sensors.links.iter().map(link));
        self.add(message!("facts.network", "Network"), [links]);
        let clock = sensors.clock_set.map(|set| {
            if set {
                message!("facts.clock-set", "set")
            } else {
                message!("facts.clock-not-set", "not set")
            }
        });
        self.add(message!("facts.clock", "Clock"), clock);
        if sensors.root_read_only {
            let read_only = message!("facts.read-only", "mounted read-only");
            self.add(message!("facts.root", "Root file system"), [read_only]);
        }
    }

    fn card(&mut self, card: &Card) {
        let title = match card.kind {
            CardKind::Sd => message!("facts.sd-card", "SD card"),
            CardKind::Emmc => "eMMC".into(),
            CardKind::Disk => message!("facts.storage", "Storage"),
        };
        let name = card.name.as_ref().unwrap_or(&card.device);
        let mut parts = vec![Message::from(match &card.maker {
            Some(maker) => format!("{maker} {name}"),
            None => name.clone(),
        })];
        if card.size_bytes > 0 {
            parts.push(bytes(card.size_bytes).into());
        }
        if let Some(date) = &card.made {
            parts.push(message!("facts.card-date", "manufactured {date}", date));
        }
        if let Some(serial) = &card.serial {
            parts.push(message!("facts.card-serial", "serial number {serial}", serial));
        }
        self.add(title, parts);

        let mut written = Vec::new();
        if let Some(size) = card.written_since_boot_bytes.map(bytes) {
            written.push(message!("facts.written-since-boot", "{size} since boot", size));
        }
        if let Some(size) = card.written_ever_bytes.map(bytes) {
            written.push(message!("facts.written-in-total", "{size} in total", size));
        }
        self.add(message!("facts.written", "Data written"), written);
        let latency = card.write_p50_us.zip(card.write_p99_us).map(|(median, slowest)| {
            message!(
                "facts.latency-times",
                "typically {median} for a small write, {slowest} for the slowest 1%",
                median = milliseconds(median),
                slowest = milliseconds(slowest)
            )
        });
        self.add(message!("facts.latency", "Write latency"), latency);
    }

    fn devices(&mut self, node: &Node) {
        let offers = &node.devices;
        if offers.is_empty() && node.devices_allowed.is_empty() {
            return;
        }
        let allowed = if node.devices_allowed.is_empty() {
            message!("facts.no-devices-allowed", "none allowed for functions")
        } else {
            message!(
                "facts.devices-allowed",
                "functions may use {devices}",
                devices = node.devices_allowed
            )
        };
        let offered = if offers.is_empty() {
            message!("facts.no-devices", "none")
        } else {
            offers.to_string().into()
        };
        self.add(
            message!("facts.devices", "Devices"),
            [Message::join("; ", [offered, allowed])],
        );
    }
}

fn free(size: u64) -> Message {
    message!("facts.free", "{size} free", size = bytes(size))
}

/// Describes the power supply, including earlier undervoltage.
fn power(sensors: &Sensors) -> Option<Message> {
    let Some(is_weak) = sensors.under_voltage else {
        return sensors
            .lacks_voltage_sensor()
            .then(|| message!("facts.power-not-measured", "not measured"));
    };
    Some(match sensors.under_voltage_ago_s.map(Duration::from_secs) {
        _ if is_weak => message!("facts.power-weak", "currently too weak"),
        Some(ago) => message!(
            "facts.power-weak-ago",
            "OK; too weak {time} ago",
            time = duration(ago)
        ),
        None if sensors.under_voltage_before => {
            message!("facts.power-weak-before", "OK; too weak at some point since boot")
        }
        None => message!("facts.power-ok", "OK"),
    })
}

/// Describes the CPU's speed, including earlier throttling.
fn speed(sensors: &Sensors) -> Option<Message> {
    let is_throttled = sensors.throttled?;
    Some(match sensors.throttled_ago_s.map(Duration::from_secs) {
        _ if is_throttled => message!("facts.throttled", "currently throttled"),
        Some(ago) => message!(
            "facts.throttled-ago",
            "full speed; throttled {time} ago",
            time = duration(ago)
        ),
        None if sensors.throttled_before => message!(
            "facts.throttled-before",
            "full speed; throttled at some point since boot"
        ),
        None => message!("facts.full-speed", "full speed"),
    })
}

fn link(link: &Link) -> Message {
    let name = &link.name;
    match (link.up, link.wireless) {
        (false, _) => message!("facts.link-down", "{name}: not connected", name),
        (true, false) => match link.speed_mbit {
            Some(speed) => message!(
                "facts.link-wired-speed",
                "{name}: wired, {speed} Mbit/s",
                name,
                speed
            ),
            None => message!("facts.link-wired", "{name}: wired", name),
        },
        (true, true) => match link.signal_dbm {
            Some(signal) => message!(
                "facts.link-wifi-signal",
                "{name}: Wi-Fi, signal {signal} dBm",
                name,
                signal
            ),
            None => message!("facts.link-wifi", "{name}: Wi-Fi", name),
        },
    }
}

fn milliseconds(micros: u64) -> String {
    let tenths = micros / 100;
    match tenths {
        0..100 => format!("{}.{} ms", tenths / 10, tenths % 10),
        _ => format!("{} ms", tenths / 10),
    }
}

#[cfg(test)]
mod tests {
    use api::{BoardDetails, Memory};

    use super::*;
    use crate::{LeaderMemory, testing::*, views};

    fn facts_with(change: impl FnOnce(&mut Node)) -> Vec<(String, String)> {
        let world = bramble().nodes(1);
        let mut node = views::nodes(&world.state, &LeaderMemory::new(&world.state, moment(0))).remove(0);
        change(&mut node);
        about(&node)
            .into_iter()
            .map(|fact| (fact.title.into(), fact.words.into()))
            .collect()
    }

    fn value<'a>(facts: &'a [(String, String)], title: &str) -> Option<&'a str> {
        facts
            .iter()
            .find(|(known, _)| known == title)
            .map(|(_, words)| words.as_str())
    }

    #[test]
    fn the_fan_is_mentioned_only_if_it_has_no_driver() {
        for fan_unsupported in [false, true] {
            let facts = facts_with(|node| {
                node.sensors = Some(Sensors {
                    fan_unsupported,
                    ..Sensors::default()
                });
            });
            assert_eq!(facts.iter().any(|(title, _)| title == "Fan"), fan_unsupported);
        }
    }

    #[test]
    fn node_details_list_the_hardware() {
        let facts = facts_with(|node| {
            node.board = "Raspberry Pi 3 Model B Plus".to_owned();
            node.serial = Some("00000000abcdef12".to_owned());
            node.details = BoardDetails {
                revision: Some("a020d3".to_owned()),
                version: Some("1.3".to_owned()),
                processor: Some("BCM2837".to_owned()),
                memory_fitted: Some(Memory::from_mib(1024)),
            };
            node.memory_bytes = 924 << 20;
            node.cores = 4;
        });
        assert_eq!(
            value(&facts, "Board"),
            Some("Raspberry Pi 3 Model B Plus, version 1.3, revision a020d3")
        );
        assert_eq!(value(&facts, "Serial number"), Some("00000000abcdef12"));
        assert_eq!(value(&facts, "Processor"), Some("BCM2837, 4 cores"));
        assert_eq!(value(&facts, "Memory"), Some("1 GiB installed, 924 MiB usable"));
    }

    #[test]
    fn power_supply_fact_mentions_earlier_undervoltage() {
        let power = |now, ago_s, before| {
            let facts = facts_with(|node| {
                node.sensors = Some(Sensors {
                    under_voltage: now,
                    under_voltage_ago_s: ago_s,
                    under_voltage_before: before,
                    ..Sensors::default()
                });
            });
            value(&facts, "Power supply").map(str::to_owned)
        };
        assert_eq!(power(None, None, false), None);
        let without_power_sensor = facts_with(|node| {
            node.sensors = Some(Sensors {
                clock_set: Some(true),
                ..Sensors::default()
            });
        });
        assert_eq!(value(&without_power_sensor, "Power supply"), Some("not measured"));
        assert_eq!(power(Some(false), None, false).unwrap(), "OK");
        assert_eq!(power(Some(true), Some(0), false).unwrap(), "currently too weak");
        assert_eq!(
            power(Some(false), Some(180), true).unwrap(),
            "OK; too weak 3 min ago"
        );
        assert_eq!(
            power(Some(false), None, true).unwrap(),
            "OK; too weak at some point since boot"
        );
    }

    #[test]
    fn card_facts_include_the_manufacturer_and_data_written() {
        let facts = facts_with(|node| {
            node.sensors = Some(Sensors {
                card: Some(Card {
                    device: "mmcblk0".to_owned(),
                    kind: CardKind::Sd,
                    name: Some("SC16G".to_owned()),
                    maker: Some("SanDisk".to_owned()),
                    made: Some("09/2023".to_owned()),
                    serial: Some("0x12345678".to_owned()),
                    size_bytes: 15 << 30,
                    written_since_boot_bytes: Some(3 << 20),
                    written_ever_bytes: Some(2 << 30),
                    write_p50_us: Some(4200),
                    write_p99_us: Some(90_000),
                }),
                ..Sensors::default()
            });
        });
        assert_eq!(
            value(&facts, "SD card"),
            Some("SanDisk SC16G, 15 GiB, manufactured 09/2023, serial number 0x12345678")
        );
        assert_eq!(
            value(&facts, "Data written"),
            Some("3 MiB since boot, 2 GiB in total")
        );
        assert_eq!(
            value(&facts, "Write latency"),
            Some("typically 4.2 ms for a small write, 90 ms for the slowest 1%")
        );
    }

    #[test]
    fn a_node_without_reports_shows_only_static_facts() {
        let facts = facts_with(|node| node.sensors = None);
        assert!(value(&facts, "Board").is_some() && value(&facts, "Image platforms").is_some());
        assert_eq!(value(&facts, "Power supply"), None);
        assert_eq!(value(&facts, "Uptime"), None);
    }

    #[test]
    fn network_facts_include_speed_and_signal_strength() {
        let describe = |up, wireless, speed_mbit, signal_dbm| {
            link(&Link {
                name: "eth0".to_owned(),
                up,
                wireless,
                speed_mbit,
                signal_dbm,
            })
        };
        assert_eq!(describe(true, false, Some(100), None), "eth0: wired, 100 Mbit/s");
        assert_eq!(
            describe(true, true, None, Some(-61)),
            "eth0: Wi-Fi, signal -61 dBm"
        );
        assert_eq!(describe(false, true, None, None), "eth0: not connected");
    }
}
