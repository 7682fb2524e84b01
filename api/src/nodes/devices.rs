//! The kinds of hardware device that functions can use.
//!
//! A function gets a device only if the function requests it with [`ANNOTATION`], the node has the device
//! ([`crate::NodeFacts::devices`]), and an admin has allowed its use on that node.
//!
//! The `hardware` crate finds the device files, `cluster` decides which replicas get them, and `agent` makes them
//! available to those replicas.

use std::{borrow::Cow, collections::BTreeSet, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use crate::{Message, ToMessage, message};

/// The annotation by which a function requests devices: `gpio,i2c`.
pub const ANNOTATION: &str = "bramble.devices";

/// A kind of device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Device {
    /// The GPIO header's pins.
    Gpio,
    /// The I²C bus, for sensors and small displays.
    I2c,
    /// The SPI bus, for displays and converters. It is faster than I²C.
    Spi,
    /// Cameras.
    Camera,
    /// Serial ports, both on USB and on the GPIO header.
    Serial,
}

impl Device {
    /// All kinds.
    pub const ALL: [Self; 5] = [Self::Gpio, Self::I2c, Self::Spi, Self::Camera, Self::Serial];

    /// Returns the name that users write.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Gpio => "gpio",
            Self::I2c => "i2c",
            Self::Spi => "spi",
            Self::Camera => "camera",
            Self::Serial => "serial",
        }
    }
}

impl fmt::Display for Device {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An unknown device.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct UnknownDevice(pub String);

impl ToMessage for UnknownDevice {
    fn message(&self) -> Message {
        message!(
            "devices.unknown-kind",
            "unknown device `{name}`; known devices are {known}",
            name = self.0,
            known = Devices::all()
        )
    }
}

impl FromStr for Device {
    type Err = UnknownDevice;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let known = Self::ALL.into_iter().find(|device| device.name() == text);
        known.ok_or_else(|| UnknownDevice(text.to_owned()))
    }
}

/// A set of devices.
///
/// Serialised as a list of names. Unknown names from newer versions are preserved and treated like known ones. This
/// keeps the state identical on every controller, and lets a function that requests such a device run on a node that
/// offers it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Devices {
    known: BTreeSet<Device>,
    unknown: BTreeSet<String>,
}

impl Devices {
    /// Returns the set of all known devices.
    pub fn all() -> Self {
        Device::ALL.into_iter().collect()
    }

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty() && self.unknown.is_empty()
    }

    /// Iterates over the devices that this version knows.
    pub fn iter(&self) -> impl Iterator<Item = Device> {
        self.known.iter().copied()
    }

    /// Returns the devices that are not in `others`.
    pub fn without(&self, others: &Self) -> Self {
        Self {
            known: &self.known - &others.known,
            unknown: &self.unknown - &others.unknown,
        }
    }

    /// Returns the devices that are in both sets.
    pub fn intersection(&self, others: &Self) -> Self {
        Self {
            known: &self.known & &others.known,
            unknown: &self.unknown & &others.unknown,
        }
    }

    /// Returns the devices that are in either set.
    pub fn union(&self, others: &Self) -> Self {
        Self {
            known: &self.known | &others.known,
            unknown: &self.unknown | &others.unknown,
        }
    }

    /// Formats the set as a command-line argument, such as `gpio,i2c`.
    pub fn to_argument(&self) -> String {
        self.joined(",")
    }

    fn joined(&self, separator: &str) -> String {
        self.names().collect::<Vec<_>>().join(separator)
    }

    fn names<'a>(&'a self) -> impl Iterator<Item = &'a str> {
        let known = self.iter().map(|device| -> &'a str { device.name() });
        known.chain(self.unknown.iter().map(String::as_str))
    }

    /// Parses a comma-separated list that has already been validated. Unknown names are preserved.
    pub fn from_list(text: &str) -> Self {
        Self::from_names(split_list(text))
    }

    fn from_names<'a>(names: impl Iterator<Item = &'a str>) -> Self {
        let mut devices = Self::default();
        for name in names {
            match name.parse() {
                Ok(device) => _ = devices.known.insert(device),
                Err(UnknownDevice(name)) => _ = devices.unknown.insert(name),
            }
        }
        devices
    }
}

impl FromIterator<Device> for Devices {
    fn from_iter<T: IntoIterator<Item = Device>>(devices: T) -> Self {
        Self {
            known: devices.into_iter().collect(),
            unknown: BTreeSet::new(),
        }
    }
}

/// Parses comma-separated names; surrounding blanks are ignored.
impl FromStr for Devices {
    type Err = UnknownDevice;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        split_list(text).map(Device::from_str).collect()
    }
}

fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|word| !word.is_empty())
}

/// Formats the set as a list, such as `gpio, i2c`.
impl fmt::Display for Devices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.joined(", "))
    }
}

impl JsonSchema for Devices {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Devices".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        BTreeSet::<String>::json_schema(generator)
    }
}

impl Serialize for Devices {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.names())
    }
}

impl<'de> Deserialize<'de> for Devices {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let names = Vec::<String>::deserialize(deserializer)?;
        Ok(Self::from_names(names.iter().map(String::as_str)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_lists_are_parsed_and_formatted() {
        let devices: Devices = " i2c,gpio ,gpio,".parse().unwrap();
        assert_eq!(devices.to_string(), "gpio, i2c");
        assert_eq!(devices.to_argument(), "gpio,i2c");
        assert!("".parse::<Devices>().unwrap().is_empty());
        assert_eq!(
            "gpio,GPU".parse::<Devices>().unwrap_err().to_string(),
            "unknown device `GPU`; known devices are gpio, i2c, spi, camera, serial"
        );
        for device in Device::ALL {
            assert_eq!(device.name().parse(), Ok(device));
        }
    }

    #[test]
    fn unknown_devices_survive_serialisation_and_set_operations() {
        let json = r#"["gpio","teleporter"]"#;
        let offered: Devices = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&offered).unwrap(), json);
        assert!(offered.iter().eq([Device::Gpio]));
        let requested = Devices::from_list("teleporter");
        assert!(requested.without(&offered).is_empty());
        assert_eq!(requested.without(&Devices::all()).to_string(), "teleporter");
        assert_eq!(offered.intersection(&requested), requested);
        assert_eq!(requested.union(&"gpio".parse().unwrap()), offered);
    }
}
