//! Decides what a pupil of a private class must do to sign in on a device.
//!
//! A device that the pupil has not used before always needs the teacher's approval, so classmates cannot guess pictures
//! from their own devices. That approval does not replace the pictures. A known device is *open* while only this pupil
//! uses it and they have not signed out. Otherwise it needs the pupil's pictures, or approval to do without them.

#[cfg(test)]
mod tests;

use std::fmt;

use api::{
    SessionId,
    v1::{JoinReason, PicturePrompt, Pictures},
};
use serde::{Deserialize, Serialize};

use crate::{
    LessonAction,
    lessons::Pupil,
    state::{State, apply::Change},
};

/// How often pictures can be entered before the pupil needs approval. There are 1,320 combinations.
const MAX_GUESSES: u8 = 5;

/// A pupil's pictures. The hash only keeps them from being read at a glance, because all combinations are quickly tried.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PictureSecret {
    salt: SessionId,
    hash: SessionId,
    /// The number of guesses since the last correct one. It is replicated, so that a restart allows no more.
    guesses: u8,
}

impl PictureSecret {
    /// Hashes `pictures` with a random `salt`.
    pub fn new(pictures: Pictures, salt: SessionId) -> Self {
        let numbers = pictures.0.map(|picture| picture as u8);
        Self {
            salt,
            hash: SessionId::from_token(&format!("{salt} {numbers:?}")),
            guesses: 0,
        }
    }

    /// Checks a guess that has already been counted. If it is correct, returns the secret with a fresh count.
    pub fn check(self, guess: Pictures) -> Option<Self> {
        let fresh = Self::new(guess, self.salt);
        (self.guesses <= MAX_GUESSES && fresh.hash == self.hash).then_some(fresh)
    }

    /// Whether another guess is allowed.
    pub fn has_guesses_left(self) -> bool {
        self.guesses < MAX_GUESSES
    }
}

impl fmt::Debug for PictureSecret {
    /// Omits the hash.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PictureSecret(…)")
    }
}

/// A request to sign in as a pupil.
#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    /// The hash of the device's key.
    pub device: SessionId,
    /// The pictures that the pupil has selected.
    pub pictures: Option<Pictures>,
    /// Whether the client can ask for pictures, and the bramble can store them.
    pub can_prompt: bool,
    /// Whether the pupil has forgotten their pictures.
    pub has_forgotten: bool,
    /// Whether the teacher has just approved a new name, or a return without pictures.
    pub is_approved: bool,
}

/// What happens to an [`Attempt`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The pupil is signed in.
    Enter,
    /// The pupil is signed in, and these become their pictures.
    Choose(Pictures),
    /// The pupil is signed in if these are their pictures.
    Check(Pictures),
    /// The client must ask for pictures.
    Prompt(PicturePrompt),
    /// The pupil waits for the teacher.
    Wait(JoinReason),
}

impl Attempt {
    /// Returns the step for a pupil who is allowed in, and needs new pictures.
    pub fn choose(self) -> Step {
        match self.pictures {
            Some(pictures) => Step::Choose(pictures),
            None if self.can_prompt => Step::Prompt(PicturePrompt::Choose),
            None => Step::Enter,
        }
    }

    /// Returns the step for a return as `pupil`, who owns `namespace`.
    pub fn resume(self, state: &State, namespace: &str, pupil: &Pupil) -> Step {
        let can_guess = pupil.pictures.is_some_and(PictureSecret::has_guesses_left);
        if self.is_approved {
            return if can_guess && !self.has_forgotten {
                Step::Enter
            } else {
                self.choose()
            };
        }
        let is_known = pupil.devices.contains(&self.device);
        let is_open = (pupil.is_unlocked(self.device) || !is_known && pupil.pictures.is_none())
            && !others(state, namespace).any(|(_, other)| other.devices.contains(&self.device));
        let step = match self.pictures {
            _ if self.has_forgotten => Step::Wait(JoinReason::NoPictures),
            Some(guess) if can_guess => Step::Check(guess),
            _ if is_open && pupil.pictures.is_none() => self.choose(),
            _ if is_open => Step::Enter,
            _ if can_guess && self.can_prompt => Step::Prompt(PicturePrompt::Enter),
            _ => Step::Wait(JoinReason::NoPictures),
        };
        // Approving a return without pictures also approves the device, so that the pupil waits only once.
        if is_known || matches!(step, Step::Wait(_)) {
            step
        } else {
            Step::Wait(JoinReason::NewDevice)
        }
    }
}

/// Returns the pupils of all classes, except the owner of `namespace`.
fn others<'a>(state: &'a State, namespace: &str) -> impl Iterator<Item = (&'a String, &'a Pupil)> {
    let all = state
        .namespaces
        .iter()
        .filter(move |(name, _)| *name != namespace);
    all.filter_map(|(name, stored)| Some((name, stored.pupil.as_ref()?)))
}

impl Pupil {
    fn is_unlocked(&self, device: SessionId) -> bool {
        self.devices.contains(&device) && !self.locked_devices.contains(&device)
    }
}

/// Returns the action that records the sign-in of `namespace` on `device`, unless it would change nothing.
pub fn use_device(
    state: &State,
    namespace: &str,
    device: SessionId,
    pictures: Option<PictureSecret>,
) -> Option<LessonAction> {
    let pupil = state.pupil(namespace);
    let is_needed = pictures.is_some()
        || pupil.is_some_and(|pupil| pupil.locked_devices.contains(&device))
        || others(state, namespace).any(|(_, other)| other.is_unlocked(device));
    is_needed.then(|| LessonAction::UseDevice {
        namespace: namespace.to_owned(),
        device,
        pictures,
    })
}

/// Returns the action that locks the devices of a `user` who is signing out, if they are a pupil with an unlocked one.
/// It locks them all, because a session does not record its device.
pub fn lock_devices(state: &State, user: &str) -> Option<LessonAction> {
    let pupil = state.pupil(user)?;
    let is_needed = pupil.devices.iter().any(|device| pupil.is_unlocked(*device));
    is_needed.then(|| LessonAction::LockDevices {
        namespace: user.to_owned(),
    })
}

impl Change<'_> {
    pub(crate) fn use_device(&mut self, namespace: &str, device: SessionId, pictures: Option<PictureSecret>) {
        let earlier = others(self.state, namespace).filter(|(_, other)| other.is_unlocked(device));
        for name in Vec::from_iter(earlier.map(|(name, _)| name.clone())) {
            self.with_pupil(&name, |other| _ = other.locked_devices.insert(device));
        }
        self.with_pupil(namespace, |pupil| {
            pupil.locked_devices.remove(&device);
            pupil.pictures = pictures.or(pupil.pictures);
        });
    }

    pub(crate) fn lock_devices(&mut self, namespace: &str) {
        self.with_pupil(namespace, |pupil| pupil.locked_devices.extend(&pupil.devices));
    }

    pub(crate) fn count_guess(&mut self, namespace: &str) {
        self.with_pupil(namespace, |pupil| {
            if let Some(secret) = &mut pupil.pictures {
                secret.guesses = secret.guesses.saturating_add(1);
            }
        });
    }
}
