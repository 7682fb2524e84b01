//! Assigns each pupil a namespace and a colour. Does no I/O.
//!
//! A whole class joins within seconds, so the assignment also considers joins that are not committed yet.

use std::{collections::BTreeMap, sync::Arc};

use cluster::{State, lessons::Pupil};
use parking_lot::Mutex;

use super::names::{is_same, slug};

/// The number of colours.
const COLOURS: u8 = 12;

/// How far to advance through the colours for each new pupil. The step is larger than 1, because adjacent colours look
/// alike.
const STEP: u8 = 5;

/// Names that would be misleading in lists and addresses.
const RESERVED: [&str; 3] = ["admin", "bramble", "openfaas"];

/// The namespace assigned to a joining pupil.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Seat {
    /// A new namespace.
    Free { namespace: String, pupil: Pupil },
    /// The namespace of an existing pupil with the same name.
    Taken { namespace: String, pupil: Pupil },
}

/// The joins that are in progress, by namespace. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Joins(Arc<Mutex<BTreeMap<String, Pupil>>>);

/// A namespace that is reserved for a pupil until their join request has been committed.
#[derive(Debug)]
pub(super) struct Reservation {
    joins: Joins,
    namespace: String,
}

impl Joins {
    /// Finds or assigns the namespace of the pupil `name` in the lesson `code`. A new namespace stays reserved until
    /// the returned reservation is dropped.
    pub(super) fn seat(&self, state: &State, code: &str, name: &str) -> (Seat, Option<Reservation>) {
        let mut in_progress = self.0.lock();
        let seat = seat(state, &in_progress, code, name);
        let reservation = match &seat {
            Seat::Free { namespace, pupil } => {
                in_progress.insert(namespace.clone(), pupil.clone());
                Some(Reservation {
                    joins: self.clone(),
                    namespace: namespace.clone(),
                })
            }
            Seat::Taken { .. } => None,
        };
        (seat, reservation)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.joins.0.lock().remove(&self.namespace);
    }
}

fn seat(state: &State, in_progress: &BTreeMap<String, Pupil>, code: &str, name: &str) -> Seat {
    let joining = in_progress.iter().filter(|(_, pupil)| pupil.lesson == code);
    let joining = joining.map(|(namespace, pupil)| (namespace.as_str(), pupil));
    // Use a map to remove duplicates, because a pupil may briefly appear both in `joining` and in the state.
    let pupils: BTreeMap<&str, &Pupil> = joining.chain(state.pupils(code)).collect();
    let same = pupils.iter().filter(|(_, pupil)| is_same(&pupil.name, name));
    // Prefer the pupil whose name has the same Unicode encoding, because stored names may differ only in encoding.
    if let Some((namespace, pupil)) =
        same.min_by_key(|(_, pupil)| pupil.name.to_lowercase() != name.to_lowercase())
    {
        return Seat::Taken {
            namespace: (*namespace).to_owned(),
            pupil: (*pupil).clone(),
        };
    }
    let is_free = |namespace: &String| {
        !RESERVED.contains(&namespace.as_str())
            && state.namespace(namespace).is_none()
            && !state.users().contains_key(namespace)
            && !in_progress.contains_key(namespace)
    };
    let base = slug(name);
    let numbered = (2..).map(|number: u32| format!("{base}-{number}"));
    let namespace = [base.clone()].into_iter().chain(numbered).find(is_free);
    let used = |colour: &u8| pupils.values().filter(|pupil| pupil.colour == *colour).count();
    let colours = (0..COLOURS).map(|index| index * STEP % COLOURS);
    Seat::Free {
        namespace: namespace.expect("there are more numbers than namespaces"),
        pupil: Pupil {
            lesson: code.to_owned(),
            name: name.to_owned(),
            colour: colours.min_by_key(used).unwrap_or_default(),
            ..Pupil::default()
        },
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use api::Timestamp;
    use cluster::{Action, Command, LessonAction, Outcome, lessons::Lesson};

    use super::*;

    const CODE: &str = "silver-otter";

    fn apply(state: &mut State, action: Action) {
        let outcome = state.apply(Command::by_bramble(Timestamp::default(), action));
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome}");
    }

    fn lesson() -> State {
        let mut state = State::default();
        let lesson = Lesson {
            title: "7b".to_owned(),
            began: Timestamp::default(),
            by: "admin".to_owned(),
            quota: Default::default(),
            ..Lesson::default()
        };
        let code = CODE.to_owned();
        apply(
            &mut state,
            Action::Lesson(LessonAction::StartLesson { code, lesson }),
        );
        state
    }

    /// Returns the namespace and colour of a joining pupil.
    fn add_pupil(state: &mut State, name: &str) -> (String, u8) {
        let Seat::Free { namespace, pupil } = seat(state, &BTreeMap::new(), CODE, name) else {
            panic!("{name} is taken");
        };
        let assigned = (namespace.clone(), pupil.colour);
        let join = Action::Lesson(LessonAction::JoinLesson {
            code: CODE.to_owned(),
            namespace,
            pupil,
            session: None,
            client: None,
        });
        apply(state, join);
        assigned
    }

    #[test]
    fn each_pupil_gets_a_unique_namespace() {
        let mut state = lesson();
        let names = ["Zoë", "Zoe", "Jürgen Groß", "🦊", "李", "O’Neill", "Admin"];
        assert_eq!(
            names.map(|name| add_pupil(&mut state, name).0),
            [
                "zoe",
                "zoe-2",
                "jurgen-gross",
                "pupil",
                "pupil-2",
                "oneill",
                "admin-2"
            ]
        );
        let taken = seat(&state, &BTreeMap::new(), CODE, "zOË");
        assert!(matches!(taken, Seat::Taken { namespace, .. } if namespace == "zoe"));
    }

    #[test]
    fn colours_repeat_only_after_twelve_pupils() {
        let mut state = lesson();
        let numbers = 0..24;
        let colours: Vec<u8> = numbers
            .map(|number| add_pupil(&mut state, &number.to_string()).1)
            .collect();
        for dozen in colours.chunks(12) {
            assert_eq!(dozen.iter().collect::<BTreeSet<_>>().len(), 12, "{colours:?}");
        }
    }

    #[test]
    fn pupils_who_join_simultaneously_get_separate_namespaces() {
        let (state, joins) = (lesson(), Joins::default());
        let (first, reservation) = joins.seat(&state, CODE, "Ada");
        assert!(matches!(first, Seat::Free { .. }));
        assert!(matches!(joins.seat(&state, CODE, "ada").0, Seat::Taken { .. }));
        let (other, _) = joins.seat(&state, CODE, "Áda");
        assert!(
            matches!(other, Seat::Free { namespace, pupil } if namespace == "ada-2" && pupil.colour == STEP)
        );
        // Simulate a failure of the first pupil's join request.
        drop(reservation);
        assert!(matches!(joins.seat(&state, CODE, "ada").0, Seat::Free { .. }));
    }
}
