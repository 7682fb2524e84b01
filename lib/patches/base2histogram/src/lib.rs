//! A stub that replaces the `base2histogram` crate through `[patch.crates-io]`.
//!
//! openraft records batch sizes in histograms, but exposes them only with a feature that Bramble does not enable. The
//! real crate builds 26 MB of lookup tables on first use, which is more than the rest of a controller needs. This stub
//! implements only the API that openraft uses, and records nothing.
//!
//! See docs/internals/decisions/0003-openraft-0.10.md#upgrading for when it can be removed.

#![warn(missing_docs)]

use std::{fmt, marker::PhantomData};

/// A histogram that stays empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Histogram<T> {
    /// Creates an empty histogram.
    pub fn new() -> Self {
        Self(PhantomData)
    }

    /// Does nothing.
    pub fn record(&mut self, _value: u64) {}

    /// Does nothing.
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns zero for every percentile.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// The percentiles of a histogram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names of upstream")]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not recorded")
    }
}

/// A chart without content.
#[derive(Clone, Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates an empty chart.
    pub fn new() -> Self {
        Self
    }

    /// Returns the chart unchanged.
    #[must_use]
    pub fn add(self, _name: impl Into<String>, _histogram: Histogram) -> Self {
        self
    }
}
