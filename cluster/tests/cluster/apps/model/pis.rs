//! Pis that carry out their orders at once, and a database whose new versions may destroy its rows.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    Generation,
    apps::sync::{CopyPhase, CopyReport, Order, ServicePhase, ServiceReport, Task, VolumeUsage},
};

/// How a version of the database behaves. All but the first kind delete every row when they first see the data.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Good,
    LooksHealthy,
    Crashes,
    ExitsWithZero,
}

/// Returns the phase of a service whose image is named after its [`Kind`].
pub(super) fn phase(image: &str) -> ServicePhase {
    if image.contains("Crashes") {
        ServicePhase::Failing
    } else if image.contains("ExitsWithZero") {
        ServicePhase::Completed
    } else {
        ServicePhase::Running
    }
}

/// A complete copy of the volumes.
#[derive(Clone, Default)]
pub(super) struct Data {
    pub(super) rows: BTreeSet<u32>,
    migrated_by: BTreeSet<String>,
}

#[derive(Default)]
pub(super) struct Pis {
    pub(super) disks: BTreeMap<Generation, Data>,
    /// The size of every copy.
    pub(super) copy_bytes: u64,
    /// The data that a restore uploads.
    pub(super) backup: Data,
    /// The rows that the database has acknowledged, until the oracle takes them.
    pub(super) acknowledged: BTreeSet<u32>,
    /// How many rows a running database writes between two reports.
    pub(super) rate: u32,
    last_row: u32,
}

impl Pis {
    pub(super) fn work(&mut self, copy: Generation, order: &Order) -> CopyReport {
        let mut report = CopyReport {
            version: order.version,
            phase: CopyPhase::Present,
            ..CopyReport::default()
        };
        match order.task {
            Task::Keep => {}
            Task::Create => _ = self.disks.entry(copy).or_default(),
            Task::Await => _ = self.disks.insert(copy, self.backup.clone()),
            Task::Prepare => report.phase = CopyPhase::Prepared,
            Task::Receive { source, .. } => {
                let data = self.disks[&source].clone();
                self.disks.entry(copy).or_insert(data);
            }
            Task::Discard => {
                self.disks.remove(&copy);
                report.phase = CopyPhase::Gone;
            }
            Task::Run { .. } => {
                let service = self.run(copy, order.images.keys().next().unwrap());
                report.services.insert("db".to_owned(), service);
            }
        }
        let usage = VolumeUsage {
            bytes: self.copy_bytes,
            daily_write_bytes: None,
        };
        report.volumes.insert("data".to_owned(), usage);
        report
    }

    fn run(&mut self, copy: Generation, image: &str) -> ServiceReport {
        let (data, phase) = (self.disks.get_mut(&copy).unwrap(), phase(image));
        if data.migrated_by.insert(image.to_owned()) && !image.contains("Good") {
            data.rows.clear();
        }
        if phase == ServicePhase::Running {
            let rows = self.last_row..self.last_row + self.rate;
            self.last_row = rows.end;
            data.rows.extend(rows.clone());
            self.acknowledged.extend(rows);
        }
        ServiceReport {
            phase,
            ..ServiceReport::default()
        }
    }
}
