//! Renames pupils, and remembers their devices.

use std::sync::Arc;

use api::{SessionId, message};

use crate::{
    lessons::{MAX_DEVICES, Pupil},
    state::{
        State,
        activity::{About, Kind},
        apply::Change,
        outcome::Refusal,
    },
};

impl Pupil {
    /// Remembers a device, and forgets the oldest if there are too many.
    pub(crate) fn add_device(&mut self, device: SessionId) {
        self.devices.retain(|known| *known != device);
        self.devices.push(device);
        self.devices
            .drain(..self.devices.len().saturating_sub(MAX_DEVICES));
        self.locked_devices.retain(|locked| self.devices.contains(locked));
    }

    /// Forgets the pupil's devices and pictures, so that they can return only with the teacher's approval.
    pub(crate) fn forget_sign_in(&mut self) {
        self.devices.clear();
        self.locked_devices.clear();
        self.pictures = None;
    }
}

impl State {
    /// Whether `namespace` belongs to a pupil of the class `code`.
    pub fn is_pupil_of(&self, code: &str, namespace: &str) -> bool {
        self.pupil(namespace).is_some_and(|pupil| pupil.lesson == code)
    }

    /// Returns the title of the class `code`, provided that `namespace` belongs to one of its pupils.
    ///
    /// # Errors
    /// Fails if there is no such class or pupil.
    pub fn check_pupil(&self, code: &str, namespace: &str) -> Result<String, Refusal> {
        let class = self.lessons.get(code).ok_or(Refusal::NoSuchLesson)?;
        if self.is_pupil_of(code, namespace) {
            Ok(class.title.clone())
        } else {
            Err(Refusal::NoSuchPupil(namespace.to_owned()))
        }
    }
}

impl Change<'_> {
    /// Applies `change` to the pupil who owns `namespace`, if there is one.
    pub(crate) fn with_pupil(&mut self, namespace: &str, change: impl FnOnce(&mut Pupil)) {
        let stored = self.state.namespaces.get_mut(namespace);
        if let Some(pupil) = stored.and_then(|stored| Arc::make_mut(stored).pupil.as_mut()) {
            change(pupil);
        }
    }

    /// Renames a pupil, and removes the old name from the activity list. The old name may be offensive, and deleting
    /// the class later would erase only the current name.
    pub(crate) fn rename_pupil(&mut self, code: &str, namespace: &str, name: String) -> Result<(), Refusal> {
        let title = self.state.check_pupil(code, namespace)?;
        let is_taken = |(other, pupil): (&str, &Pupil)| other != namespace && pupil.name == name;
        if self.state.pupils(code).any(is_taken) {
            return Err(Refusal::AlreadyJoined(name));
        }
        self.remove_join_events(namespace);
        self.with_pupil(namespace, |pupil| pupil.name = name);
        let text = message!("lessons.pupil-renamed", "A pupil in {title} was renamed.", title);
        self.record(Kind::Class, About::bramble(), text);
        Ok(())
    }

    pub(crate) fn forget_devices(&mut self, code: &str, namespace: &str) -> Result<(), Refusal> {
        let title = self.state.check_pupil(code, namespace)?;
        self.with_pupil(namespace, Pupil::forget_sign_in);
        self.state.sessions.retain(|_, session| session.user != namespace);
        let text = message!(
            "lessons.devices-forgotten",
            "A pupil in {title} was signed out, and their devices were forgotten.",
            title
        );
        self.record(Kind::Class, About::bramble(), text);
        Ok(())
    }

    /// Approves pupils' new devices. Pupils who have been removed since their request are skipped.
    pub(crate) fn approve_devices(
        &mut self,
        code: &str,
        devices: Vec<(String, SessionId)>,
    ) -> Result<(), Refusal> {
        self.state.lessons.get(code).ok_or(Refusal::NoSuchLesson)?;
        for (namespace, device) in devices {
            if self.state.is_pupil_of(code, &namespace) {
                self.with_pupil(&namespace, |pupil| {
                    pupil.add_device(device);
                    // A classmate may have typed the name, so the pupil must still select their pictures.
                    if pupil.pictures.is_some() {
                        pupil.locked_devices.insert(device);
                    }
                });
            }
        }
        Ok(())
    }
}
