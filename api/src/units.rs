//! Types with fixed units: memory in bytes, CPU in thousandths of a core, and timestamps in milliseconds since 1970.
//!
//! [`Memory`] and [`Cpu`] parse the Kubernetes quantity strings that OpenFaaS clients send (`128Mi`, `0.5`, `20m`).

use std::{fmt, str::FromStr, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, ToMessage, message};

/// An amount of memory, in bytes.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct Memory(u64);

impl Memory {
    /// No memory at all.
    pub const ZERO: Self = Self(0);

    /// Creates an amount from a number of bytes.
    pub const fn from_bytes(bytes: u64) -> Self {
        Self(bytes)
    }

    /// Creates an amount from a number of mebibytes.
    pub const fn from_mib(mib: u32) -> Self {
        Self(mib as u64 * 1024 * 1024)
    }

    /// Returns the amount in bytes.
    pub const fn bytes(self) -> u64 {
        self.0
    }

    /// Formats the amount as a quantity such as `256Mi`, or as a number of bytes.
    pub fn to_quantity(self) -> String {
        let units = [("Gi", 30), ("Mi", 20)];
        let fits = |(_, bits): &&(&str, u32)| self.0 > 0 && self.0.trailing_zeros() >= *bits;
        match units.iter().find(fits) {
            Some((unit, bits)) => format!("{}{unit}", self.0 >> bits),
            None => self.0.to_string(),
        }
    }

    /// Subtracts `other`, stopping at zero.
    pub const fn saturating_sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }

    /// Adds `other`, saturating instead of overflowing.
    pub const fn saturating_add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

impl std::iter::Sum for Memory {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::ZERO, Self::saturating_add)
    }
}

impl fmt::Display for Memory {
    /// Formats the amount in whole mebibytes (`128 MiB`), or in bytes if it is below 1 MiB.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MIB: u64 = 1024 * 1024;
        if self.0 >= MIB {
            write!(f, "{} MiB", self.0 / MIB)
        } else {
            write!(f, "{} bytes", self.0)
        }
    }
}

/// An invalid quantity string.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum QuantityError {
    /// Not an amount of memory.
    Memory(String),
    /// Not an amount of CPU.
    Cpu(String),
}

impl ToMessage for QuantityError {
    fn message(&self) -> Message {
        match self {
            Self::Memory(text) => message!(
                "units.invalid-memory",
                "`{text}` is not a valid amount of memory: use a value such as 128Mi, 1Gi or 64M, or a \
                 number of bytes",
                text
            ),
            Self::Cpu(text) => message!(
                "units.invalid-cpu",
                "`{text}` is not a valid amount of CPU: use a value such as 100m (a tenth of a core), 0.5 or 2",
                text
            ),
        }
    }
}

/// Parses a Kubernetes quantity: a number with a decimal suffix (`n u m k M G T P E`), a binary suffix
/// (`Ki Mi Gi Ti Pi Ei`) or an exponent (`1e3`). Returns it multiplied by `scale` and rounded up, or `None` if it is
/// invalid, negative or too large.
fn quantity(text: &str, scale: u128) -> Option<u128> {
    let text = text.trim();
    let end = text
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(text.len());
    let (number, suffix) = text.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let (binary, decimal) = match suffix {
        "n" => (0, -9),
        "u" => (0, -6),
        "m" => (0, -3),
        "" => (0, 0),
        "k" => (0, 3),
        "M" => (0, 6),
        "G" => (0, 9),
        "T" => (0, 12),
        "P" => (0, 15),
        "E" => (0, 18),
        "Ki" => (10, 0),
        "Mi" => (20, 0),
        "Gi" => (30, 0),
        "Ti" => (40, 0),
        "Pi" => (50, 0),
        "Ei" => (60, 0),
        exponent => (0, exponent.strip_prefix(['e', 'E'])?.parse::<i32>().ok()?),
    };
    // Fails if there are no digits or there is a second decimal point.
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let amount = digits.checked_mul(scale)?.checked_mul(1 << binary)?;
    let decimal = decimal.checked_sub(i32::try_from(fraction.len()).ok()?)?;
    let power = 10_u128.checked_pow(decimal.unsigned_abs())?;
    if decimal < 0 {
        Some(amount.div_ceil(power))
    } else {
        amount.checked_mul(power)
    }
}

impl FromStr for Memory {
    type Err = QuantityError;

    /// Parses a Kubernetes quantity of bytes: `128Mi`, `64M`, `1e9`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = quantity(text, 1).and_then(|bytes| u64::try_from(bytes).ok());
        bytes
            .map(Self)
            .ok_or_else(|| QuantityError::Memory(text.to_owned()))
    }
}

/// An amount of CPU, in thousandths of one core.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct Cpu(u32);

impl Cpu {
    /// No CPU at all.
    pub const ZERO: Self = Self(0);

    /// Creates an amount from thousandths of a core.
    pub const fn from_millis(millis: u32) -> Self {
        Self(millis)
    }

    /// Creates an amount from whole cores.
    pub const fn from_cores(cores: u16) -> Self {
        Self(cores as u32 * 1000)
    }

    /// Returns the amount in thousandths of a core.
    pub const fn millis(self) -> u32 {
        self.0
    }

    /// Formats the amount as a quantity such as `500m`, or as a number of cores.
    pub fn to_quantity(self) -> String {
        match self.0 % 1000 {
            0 => (self.0 / 1000).to_string(),
            _ => format!("{}m", self.0),
        }
    }

    /// Subtracts `other`, stopping at zero.
    pub const fn saturating_sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }

    /// Adds `other`, saturating instead of overflowing.
    pub const fn saturating_add(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }
}

impl ToMessage for Cpu {
    /// Formats the amount in cores, such as `0.05 cores` or `2 cores`.
    fn message(&self) -> Message {
        let count = f64::from(self.0) / 1000.0;
        message!("units.cores", ["{count} core", "{count} cores"], count)
    }
}

impl fmt::Display for Cpu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

impl FromStr for Cpu {
    type Err = QuantityError;

    /// Parses a Kubernetes quantity of cores: `2`, `0.5`, `100m`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let millis = quantity(text, 1000).and_then(|millis| u32::try_from(millis).ok());
        millis
            .map(Self)
            .ok_or_else(|| QuantityError::Cpu(text.to_owned()))
    }
}

/// A point in time, in milliseconds since 1970-01-01 UTC by the clock of the node that created it.
///
/// Used for display and for ordering one leader's actions. A Pi's clock is not set at boot, so no decision compares
/// timestamps from different nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(u64);

impl Timestamp {
    /// Creates a timestamp from milliseconds since 1970-01-01 UTC.
    pub const fn from_millis(ms: u64) -> Self {
        Self(ms)
    }

    /// Returns the milliseconds since 1970-01-01 UTC.
    pub const fn millis(self) -> u64 {
        self.0
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// Returns this time plus `duration`.
    pub fn after(self, duration: Duration) -> Self {
        Self(
            self.0
                .saturating_add(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)),
        )
    }

    /// Parses an RFC 3339 time with any offset, or returns `None`. Times before 1970 are clamped to 1970.
    pub fn from_rfc3339(text: &str) -> Option<Self> {
        let time: jiff::Timestamp = text.parse().ok()?;
        Some(Self(u64::try_from(time.as_millisecond()).unwrap_or(0)))
    }

    /// Formats the time as RFC 3339 in UTC, as OpenFaaS clients expect: `2026-11-21T10:20:30Z`.
    pub fn to_rfc3339(self) -> String {
        i64::try_from(self.0)
            .ok()
            .and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok())
            .map_or_else(|| "0001-01-01T00:00:00Z".to_owned(), |t| t.to_string())
    }
}

/// A parsed value together with its original text, which clients expect back unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written<T> {
    text: String,
    /// The parsed value.
    pub value: T,
}

impl<T> Written<T> {
    /// Returns the text as the client wrote it.
    pub fn text(&self) -> &str {
        &self.text
    }
}

impl From<Memory> for Written<Memory> {
    fn from(value: Memory) -> Self {
        let text = value.to_quantity();
        Self { text, value }
    }
}

impl From<Cpu> for Written<Cpu> {
    fn from(value: Cpu) -> Self {
        let text = value.to_quantity();
        Self { text, value }
    }
}

impl<T: FromStr> FromStr for Written<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self {
            value: text.parse()?,
            text: text.to_owned(),
        })
    }
}

described_as_string!(Written<Memory>);
described_as_string!(Written<Cpu>);

impl<T> Serialize for Written<T> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de, T: FromStr<Err: fmt::Display>> Deserialize<'de> for Written<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_accepts_kubernetes_suffixes() {
        let bytes = |text: &str| text.parse::<Memory>().unwrap().bytes();
        assert_eq!(bytes("128Mi"), 128 << 20);
        assert_eq!(bytes("1Gi"), 1 << 30);
        assert_eq!(bytes("64M"), 64_000_000);
        assert_eq!(bytes("134217728"), 134_217_728);
        assert_eq!(bytes("1.5Ki"), 1536);
        assert_eq!(bytes("0.5"), 1);
        assert_eq!(
            (bytes("1e9"), bytes("1.5E3"), bytes("15e-1")),
            (1_000_000_000, 1500, 2)
        );
        assert_eq!((bytes("1E"), bytes("2P")), (10_u64.pow(18), 2 * 10_u64.pow(15)));
        assert_eq!((bytes("1Ei"), bytes("1Pi")), (1 << 60, 1 << 50));
        assert_eq!(bytes("134217728000m"), 128 << 20);
    }

    #[test]
    fn error_for_an_invalid_memory_amount_includes_an_example() {
        for text in [
            "",
            "Mi",
            "-1Mi",
            "12MB",
            "1.2.3",
            ".",
            "1e",
            "1e99",
            "16Ei",
            "99999999999999999999Ti",
            "lots",
        ] {
            let error = text.parse::<Memory>().unwrap_err().to_string();
            assert!(error.contains("128Mi"), "{text}: {error}");
        }
    }

    #[test]
    fn cpu_amounts_are_parsed_as_cores_or_millicores() {
        let millis = |text: &str| text.parse::<Cpu>().unwrap().millis();
        assert_eq!(millis("20m"), 20);
        assert_eq!(millis("100m"), 100);
        assert_eq!(millis("0.5"), 500);
        assert_eq!(millis("1"), 1000);
        assert_eq!(millis("0.0001"), 1);
        assert_eq!(
            (millis("250000u"), millis("100000001n"), millis("5e-1")),
            (250, 101, 500)
        );
        assert!("one".parse::<Cpu>().is_err());
    }

    #[test]
    fn quantities_round_trip() {
        for text in ["256Mi", "1Gi", "64000000", "0"] {
            assert_eq!(text.parse::<Memory>().unwrap().to_quantity(), text);
        }
        assert_eq!("1024Mi".parse::<Memory>().unwrap().to_quantity(), "1Gi");
        for text in ["500m", "2", "1500m", "0"] {
            assert_eq!(text.parse::<Cpu>().unwrap().to_quantity(), text);
        }
    }

    #[test]
    fn amounts_are_displayed_in_readable_units() {
        assert_eq!(Memory::from_mib(128).to_string(), "128 MiB");
        assert_eq!(Cpu::from_millis(50).to_string(), "0.05 cores");
        assert_eq!(Cpu::from_cores(4).to_string(), "4 cores");
        assert_eq!(Timestamp::from_millis(0).to_rfc3339(), "1970-01-01T00:00:00Z");
    }

    #[test]
    fn parsed_value_is_serialised_as_its_original_text() {
        let memory: Written<Memory> = serde_json::from_str("\"0.5Gi\"").unwrap();
        assert_eq!(memory.value, Memory::from_mib(512));
        assert_eq!(serde_json::to_string(&memory).unwrap(), "\"0.5Gi\"");
    }
}
