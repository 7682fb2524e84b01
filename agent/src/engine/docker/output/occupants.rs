//! Decides which of a container's successive replicas wrote a line.
//!
//! Lines can arrive after their replica has left. Every occupant but the first therefore starts its lines with a
//! random tag, which earlier occupants cannot know.

use std::collections::VecDeque;

use api::functions::logs::MAX_LINE_BYTES;
use jiff::Timestamp;

use crate::logs::Writer;

/// The number of occupants that may still have lines on the way after a later one has printed.
const LATE_OCCUPANTS: usize = 4;

/// The number of occupants to remember while Docker delivers nothing. Recycling continues without Docker.
const MAX_OCCUPANTS: usize = 256;

#[derive(Debug)]
struct Occupant {
    tag: Option<String>,
    arrived: Timestamp,
    writer: Writer,
}

/// The recent occupants of one container, oldest first.
#[derive(Debug, Default)]
pub(super) struct Occupants {
    list: VecDeque<Occupant>,
    /// The index of the newest occupant that has printed.
    reached: usize,
    /// Whether the last occupant is still running.
    pub(super) is_active: bool,
}

impl Occupants {
    /// Adds an occupant, and returns whether it is new.
    pub(super) fn add(&mut self, tag: Option<&str>, now: Timestamp, writer: impl FnOnce() -> Writer) -> bool {
        if self
            .list
            .iter()
            .any(|known| tag.is_none() || known.tag.as_deref() == tag)
        {
            return false;
        }
        if self.list.len() == MAX_OCCUPANTS
            && let Some(oldest) = self.list.pop_front()
        {
            oldest.writer.mark_gap(now);
            self.reached = self.reached.saturating_sub(1);
        }
        self.list.push_back(Occupant {
            tag: tag.map(str::to_owned),
            arrived: now,
            writer: writer(),
        });
        self.is_active = true;
        true
    }

    /// Returns the index of a line's author, and the line without its tag. Text before a tag is an earlier occupant's
    /// unfinished line, and is dropped.
    fn author<'a>(&self, time: Timestamp, text: &'a str) -> Option<(usize, &'a str)> {
        self.list.iter().enumerate().rev().find_map(|(index, occupant)| {
            let own = match (&occupant.tag, self.list.get(1)) {
                (Some(tag), _) => text.split_once(tag.as_str())?.1.strip_prefix(' ')?,
                (None, Some(next)) if self.reached > 0 && time >= next.arrived => return None,
                (None, _) => text,
            };
            Some((index, own))
        })
    }

    /// Gives a line to its author. Returns whether that replica is still running, and has printed before.
    pub(super) fn write(&mut self, time: Timestamp, text: &str) -> bool {
        if text.len() >= MAX_LINE_BYTES && self.list.get(1).is_some_and(|next| time >= next.arrived) {
            // Docker has split this line, possibly in the middle of the second occupant's tag.
            self.reached = self.reached.max(1);
        }
        let Some((index, text)) = self.author(time, text) else {
            return false;
        };
        self.list[index].writer.write(time, text);
        let continues = self.is_active && index == self.reached && index + 1 == self.list.len();
        let finished = index.saturating_sub(LATE_OCCUPANTS);
        self.list.drain(..finished);
        self.reached = self.reached.max(index) - finished;
        continues
    }

    /// Marks a gap for every occupant that may have printed between the last line and this one.
    pub(super) fn mark_gap_before(&self, time: Timestamp, text: &str) {
        let end = self
            .author(time, text)
            .map_or(self.list.len(), |(index, _)| index + 1);
        for occupant in self.list.iter().take(end).skip(self.reached) {
            occupant.writer.mark_gap(time);
        }
    }

    /// Marks a gap for every occupant that may have printed after the last line.
    pub(super) fn mark_unread(&self, now: Timestamp) {
        for occupant in self.list.iter().skip(self.reached) {
            occupant.writer.mark_gap(now);
        }
    }

    /// Whether anyone is waiting for the lines that come next.
    pub(super) fn has_readers(&self) -> bool {
        self.list
            .iter()
            .skip(self.reached)
            .any(|occupant| occupant.writer.has_readers())
    }

    pub(super) fn current(&self) -> Option<&Writer> {
        self.list.back().map(|occupant| &occupant.writer)
    }
}

#[cfg(test)]
mod tests {
    use api::ReplicaId;

    use super::*;
    use crate::logs::{Origin, Tails};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Returns occupants that have arrived at second 10.
    fn occupants(tags: &[Option<&str>]) -> Occupants {
        let origin = Origin {
            replica: ReplicaId(1),
            version: 1,
        };
        let writer = || Tails::default().writer(&"env.ada".parse().unwrap(), origin);
        let mut occupants = Occupants::default();
        for tag in tags {
            occupants.add(*tag, at(10), writer);
        }
        occupants
    }

    #[test]
    fn line_is_never_given_to_another_occupant_of_the_sandbox() {
        let mut all = occupants(&[None, Some("b0b"), Some("c1c"), None, Some("b0b")]);
        assert_eq!(all.list.len(), 3);
        assert_eq!(all.author(at(11), "late"), Some((0, "late")));
        assert_eq!(all.author(at(11), "b0b unfinishedc1c mine"), Some((2, "mine")));
        all.write(at(11), "c1c hello");
        assert_eq!(all.author(at(12), "b0b late"), Some((1, "late")));
        assert_eq!(all.author(at(9), "overtaken"), Some((0, "overtaken")));
        assert_eq!(all.author(at(12), "untagged"), None);

        let adopted = occupants(&[Some("c1c")]);
        assert_eq!(adopted.author(at(1), "first"), None);
        assert_eq!(adopted.author(at(2), "b0b second"), None);

        let mut split = occupants(&[None, Some("b0b")]);
        split.write(at(11), &format!("{}b", "x".repeat(MAX_LINE_BYTES - 1)));
        assert_eq!(split.author(at(11), "0b secret"), None);
    }
}
