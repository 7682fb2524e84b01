use super::*;

/// The behaviour of the firmware and the new system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Healthy,
    Unhealthy,
    KernelFails,
    TrybootIgnored,
}

/// A model of a Pi whose power fails after a given number of steps.
struct Pi {
    card: Card,
    /// The version of the system in each slot, or `None` while a slot is only partly written.
    slots: [Option<Version>; 2],
    tryboot: Option<Slot>,
    tryboot_requested: bool,
    steps_until_cut: Option<usize>,
    steps_done: usize,
}

fn request(version: &str) -> Event {
    Event::Request(Request::Install(Install {
        update: 7,
        version: Version::parse_or_zero(version),
        program: Version::current(),
        file: "update".into(),
    }))
}

impl Pi {
    fn new(slot: Slot, steps_until_cut: Option<usize>) -> Self {
        Self {
            card: Card {
                running: slot,
                version: Version::parse_or_zero("0.7.0"),
                default: Some(slot),
                attempt: None,
            },
            slots: [Some(Version::parse_or_zero("0.7.0")); 2],
            // Simulates a `tryboot.txt` left over from an earlier update.
            tryboot: Some(slot.other()),
            tryboot_requested: false,
            steps_until_cut,
            steps_done: 0,
        }
    }

    /// Counts a step, and returns `None` if the power fails after it.
    fn count_step(&mut self) -> Option<()> {
        self.steps_done += 1;
        (self.steps_until_cut != Some(self.steps_done)).then_some(())
    }

    fn handle(&mut self, event: Event) -> Option<()> {
        for step in plan(&self.card, event) {
            match step {
                Step::Record(attempt) => self.card.attempt = Some(attempt),
                Step::DeleteRecord => self.card.attempt = None,
                Step::Check(_) => {}
                Step::RemoveTryboot => (self.tryboot, self.tryboot_requested) = (None, false),
                Step::WriteSlot(slot, install) => {
                    assert!(slot != self.card.running && Some(slot) != self.card.default);
                    assert_eq!(self.tryboot, None);
                    self.slots[slot as usize] = None;
                    self.count_step()?;
                    self.slots[slot as usize] = Some(install.version);
                }
                Step::WriteTryboot(slot) => self.tryboot = Some(slot),
                Step::RequestTryboot => self.tryboot_requested = true,
                Step::SetDefault(slot) => self.card.default = Some(slot),
            }
            self.count_step()?;
        }
        Some(())
    }

    fn boot(&mut self, obeys_tryboot: bool) -> Option<()> {
        let tries = std::mem::take(&mut self.tryboot_requested) && obeys_tryboot;
        let slot = if tries { self.tryboot } else { self.card.default };
        self.card.running = slot.unwrap();
        self.card.version = self.slots[self.card.running as usize].expect("a complete system");
        self.handle(Event::Boot)
    }

    fn problem(&self) -> Option<String> {
        Some(self.card.attempt.as_ref()?.problem()?.to_string())
    }

    /// Sends the requests that a node sends during an update, until the update has succeeded or failed.
    fn update(&mut self, outcome: Outcome) -> Option<()> {
        if self.card.version == Version::parse_or_zero("0.8.0") || self.problem().is_some() {
            return Some(());
        }
        self.handle(request("0.8.0"))?;
        self.handle(Event::Request(Request::Try))?;
        self.boot(matches!(outcome, Outcome::Healthy | Outcome::Unhealthy))?;
        match outcome {
            Outcome::Healthy => self.handle(Event::Request(Request::Commit)),
            Outcome::Unhealthy => self.handle(Event::Timeout).and_then(|()| self.boot(true)),
            Outcome::KernelFails | Outcome::TrybootIgnored => Some(()),
        }
    }
}

#[test]
fn power_cut_at_any_step_ends_in_success_or_a_reported_rollback() {
    for (outcome, reason) in [
        (Outcome::Healthy, None),
        (Outcome::Unhealthy, Some("did not become healthy")),
        (Outcome::KernelFails, Some("never started")),
        (Outcome::TrybootIgnored, Some("never started")),
    ] {
        for old in [Slot::A, Slot::B] {
            let mut uncut = Pi::new(old, None);
            uncut.update(outcome).unwrap();
            assert_eq!(uncut.problem().is_some(), reason.is_some());
            assert!(
                uncut
                    .problem()
                    .unwrap_or_default()
                    .contains(reason.unwrap_or_default())
            );

            let mut updated = Vec::new();
            for cut in 1..=uncut.steps_done {
                let mut pi = Pi::new(old, Some(cut));
                assert_eq!(pi.update(outcome), None);
                pi.boot(false).unwrap();
                pi.update(outcome).unwrap();

                assert!(!pi.card.is_on_trial(), "{outcome:?}, step {cut}");
                assert_eq!(pi.slots[old as usize], Some(Version::parse_or_zero("0.7.0")));
                assert_eq!(
                    pi.problem().is_some(),
                    pi.card.running == old,
                    "{outcome:?}, step {cut}"
                );
                updated.push(pi.card.running != old);
            }
            // A healthy update succeeds despite a power cut, unless the cut falls between the `Try` request and the
            // commit.
            let failures = updated.iter().filter(|updated| !**updated).count();
            assert_eq!(
                failures,
                if reason.is_none() { 3 } else { updated.len() },
                "{outcome:?}"
            );
        }
    }
}

fn on_trial() -> Pi {
    let mut pi = Pi::new(Slot::A, None);
    pi.handle(request("0.8.0")).unwrap();
    pi.handle(Event::Request(Request::Try)).unwrap();
    pi.boot(true).unwrap();
    pi
}

#[test]
fn the_default_slot_is_never_written_during_a_trial() {
    let mut pi = on_trial();
    assert_eq!(plan(&pi.card, request("0.9.0")), []);
    // The new system may be unable to mount the boot partition.
    pi.card.default = None;
    assert!(pi.card.is_on_trial());
    assert_eq!(plan(&pi.card, request("0.9.0")), []);
}

#[test]
fn power_cut_during_the_trial_boot_is_reported_as_power_loss() {
    let mut pi = on_trial();
    pi.boot(true).unwrap();
    assert!(pi.problem().unwrap().contains("lost power"));
}

#[test]
fn rollback_of_a_system_that_skips_a_release_names_the_one_to_install_first() {
    for passes in [false, true] {
        let mut pi = Pi::new(Slot::A, None);
        pi.handle(request("0.8.0")).unwrap();
        pi.card.attempt.as_mut().unwrap().install.program = Version::default();
        pi.handle(Event::Request(Request::Try)).unwrap();
        pi.boot(true).unwrap();
        if passes {
            pi.handle(Event::Request(Request::Commit)).unwrap();
        }

        pi.boot(true).unwrap();

        let advice = format!("install Bramble {OLDEST_PEER} on all Pis first");
        assert_eq!(
            pi.problem().map(|text| text.ends_with(&advice)),
            (!passes).then_some(true)
        );
    }
}

#[test]
fn partly_written_system_cannot_be_booted_or_made_the_default() {
    let mut pi = Pi::new(Slot::A, Some(4));
    assert_eq!(pi.handle(request("0.8.0")), None);
    for request in [Request::Try, Request::Commit] {
        assert_eq!(plan(&pi.card, Event::Request(request)), []);
    }
}
