//! Assigns each pupil a namespace and a colour. Pure.
//!
//! A whole class joins within seconds, so the assignment also considers joins that are not in the state yet.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use api::{Message, message};
use cluster::{State, lessons::Pupil};

/// Longest first name, in characters.
const MAX_NAME: usize = 30;

/// The maximum length of a name in an address, leaving room for a number after it.
const MAX_ADDRESS: usize = 40;

/// The number of colours.
const COLOURS: u8 = 12;

/// The step between consecutive pupils' colours, because adjacent colours look alike.
const STEP: u8 = 5;

/// Names that would be misleading in lists and addresses.
const RESERVED: [&str; 3] = ["admin", "bramble", "openfaas"];

/// Where a pupil belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Seat {
    /// In a new namespace.
    Free { namespace: String, pupil: Pupil },
    /// In the namespace of a pupil with this name who has already joined.
    Taken { namespace: String, pupil: Pupil },
}

/// The joins that are in progress, by namespace. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Joins(Arc<Mutex<BTreeMap<String, Pupil>>>);

/// A namespace that is reserved for a pupil until their join is in the state.
#[derive(Debug)]
pub(super) struct Kept {
    joins: Joins,
    namespace: String,
}

impl Joins {
    fn under_way(&self) -> MutexGuard<'_, BTreeMap<String, Pupil>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the seat of the pupil `name` in the lesson `code`. A new seat is reserved until the second value is
    /// dropped.
    pub(super) fn seat(&self, state: &State, code: &str, name: &str) -> (Seat, Option<Kept>) {
        let mut under_way = self.under_way();
        let seat = seat(state, &under_way, code, name);
        let kept = match &seat {
            Seat::Free { namespace, pupil } => {
                under_way.insert(namespace.clone(), pupil.clone());
                Some(Kept {
                    joins: self.clone(),
                    namespace: namespace.clone(),
                })
            }
            Seat::Taken { .. } => None,
        };
        (seat, kept)
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.joins.under_way().remove(&self.namespace);
    }
}

fn seat(state: &State, under_way: &BTreeMap<String, Pupil>, code: &str, name: &str) -> Seat {
    let joining = under_way.iter().filter(|(_, pupil)| pupil.lesson == code);
    let joining = joining.map(|(namespace, pupil)| (namespace.as_str(), pupil));
    // A pupil may briefly be in both.
    let pupils: BTreeMap<&str, &Pupil> = joining.chain(state.pupils(code)).collect();
    let is_it = |pupil: &Pupil| pupil.name.to_lowercase() == name.to_lowercase();
    if let Some((namespace, pupil)) = pupils.iter().find(|(_, pupil)| is_it(pupil)) {
        return Seat::Taken {
            namespace: (*namespace).to_owned(),
            pupil: (*pupil).clone(),
        };
    }
    let is_free = |namespace: &String| {
        !RESERVED.contains(&namespace.as_str())
            && state.namespace(namespace).is_none()
            && !state.users().contains_key(namespace)
            && !under_way.contains_key(namespace)
    };
    let first = in_address(name);
    let numbered = (2..).map(|number: u32| format!("{first}-{number}"));
    let namespace = [first.clone()].into_iter().chain(numbered).find(is_free);
    let used = |colour: &u8| pupils.values().filter(|pupil| pupil.colour == *colour).count();
    let colours = (0..COLOURS).map(|place| place * STEP % COLOURS);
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

/// Normalises a first name by removing invisible characters and extra spaces.
///
/// # Errors
/// A sentence for the pupil.
pub(super) fn read_name(typed: &str) -> Result<String, Message> {
    let seen: String = typed.chars().filter(|letter| !is_invisible(*letter)).collect();
    let words: Vec<&str> = seen.split_whitespace().collect();
    let name = words.join(" ");
    // These characters only modify or join others.
    if name
        .chars()
        .all(|letter| matches!(letter, '\u{200d}' | '\u{fe0e}' | '\u{fe0f}'))
    {
        return Err(message!("lessons.name-missing", "type your first name"));
    }
    match name.chars().count() {
        0..=MAX_NAME => Ok(name),
        _ => Err(message!(
            "lessons.name-too-long",
            "the name is longer than {max} characters; use a shorter one",
            max = MAX_NAME
        )),
    }
}

/// Returns whether a character is invisible or changes the text direction, which would affect the text around a name.
fn is_invisible(letter: char) -> bool {
    (letter.is_control() && !letter.is_whitespace())
        || matches!(letter, '\u{ad}' | '\u{200b}'..='\u{200c}' | '\u{200e}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{feff}')
}

/// Converts a name for use in addresses, so `Zoë B.` becomes `zoe-b`. A name with no usable letters becomes `pupil`.
fn in_address(name: &str) -> String {
    let mut address = String::new();
    for letter in name.to_lowercase().chars() {
        match plain(letter) {
            Some(letters) => address.push_str(letters),
            None if letter.is_ascii_alphanumeric() => address.push(letter),
            // Combining diacritical marks.
            None if matches!(letter, '\u{300}'..='\u{36f}' | '\'' | '\u{2019}') => {}
            None if address.is_empty() || address.ends_with('-') => {}
            None => address.push('-'),
        }
    }
    address.truncate(MAX_ADDRESS);
    match address.trim_end_matches('-') {
        "" => "pupil".to_owned(),
        address => address.to_owned(),
    }
}

/// Returns a Latin letter without its diacritics.
fn plain(letter: char) -> Option<&'static str> {
    Some(match letter {
        'à'..='å' | 'ā' | 'ă' | 'ą' => "a",
        'æ' => "ae",
        'ç' | 'ć' | 'č' => "c",
        'ď' | 'đ' | 'ð' => "d",
        'è'..='ë' | 'ē' | 'ė' | 'ę' | 'ě' => "e",
        'ğ' => "g",
        'ì'..='ï' | 'ī' | 'ı' => "i",
        'ł' => "l",
        'ñ' | 'ń' | 'ň' => "n",
        'ò'..='ö' | 'ø' | 'ō' | 'ő' => "o",
        'œ' => "oe",
        'ř' => "r",
        'ß' => "ss",
        'ś' | 'š' | 'ş' | 'ș' => "s",
        'ť' | 'ţ' | 'ț' => "t",
        'þ' => "th",
        'ù'..='ü' | 'ū' | 'ů' | 'ű' => "u",
        'ý' | 'ÿ' => "y",
        'ź' | 'ż' | 'ž' => "z",
        _ => return None,
    })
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
    fn joins(state: &mut State, name: &str) -> (String, u8) {
        let Seat::Free { namespace, pupil } = seat(state, &BTreeMap::new(), CODE, name) else {
            panic!("{name} is taken");
        };
        let got = (namespace.clone(), pupil.colour);
        let join = Action::Lesson(LessonAction::JoinLesson {
            code: CODE.to_owned(),
            namespace,
            pupil,
            session: None,
            client: None,
        });
        apply(state, join);
        got
    }

    #[test]
    fn each_pupil_gets_a_unique_address() {
        let mut state = lesson();
        let names = ["Zoë", "Zoe", "Jürgen Groß", "🦊", "李", "O’Neill", "Admin"];
        assert_eq!(
            names.map(|name| joins(&mut state, name).0),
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
    fn twelve_pupils_get_different_colours_and_then_the_colours_repeat() {
        let mut state = lesson();
        let numbers = 0..24;
        let colours: Vec<u8> = numbers
            .map(|number| joins(&mut state, &number.to_string()).1)
            .collect();
        for dozen in colours.chunks(12) {
            assert_eq!(dozen.iter().collect::<BTreeSet<_>>().len(), 12, "{colours:?}");
        }
    }

    #[test]
    fn pupils_who_join_simultaneously_get_separate_seats() {
        let (state, joins) = (lesson(), Joins::default());
        let (first, kept) = joins.seat(&state, CODE, "Ada");
        assert!(matches!(first, Seat::Free { .. }));
        assert!(matches!(joins.seat(&state, CODE, "ada").0, Seat::Taken { .. }));
        let (other, _) = joins.seat(&state, CODE, "Áda");
        assert!(
            matches!(other, Seat::Free { namespace, pupil } if namespace == "ada-2" && pupil.colour == STEP)
        );
        // The first pupil's join failed.
        drop(kept);
        assert!(matches!(joins.seat(&state, CODE, "ada").0, Seat::Free { .. }));
    }

    #[test]
    fn names_keep_only_visible_characters() {
        for (typed, name) in [
            ("  Ada \n Lovelace ", "Ada Lovelace"),
            ("\u{202e}Ada\u{200b}", "Ada"),
            ("👩\u{200d}🚀", "👩\u{200d}🚀"),
        ] {
            assert_eq!(read_name(typed).as_deref(), Ok(name));
        }
        for empty in ["", "  ", "\u{200b}", "\u{200d}\u{fe0f}"] {
            assert!(read_name(empty).unwrap_err().contains("first name"), "{empty:?}");
        }
        assert!(read_name(&"ä".repeat(30)).is_ok());
        assert!(read_name(&"a".repeat(31)).unwrap_err().contains("30"));
    }

    #[test]
    fn the_longest_name_leaves_room_for_a_number() {
        let address = in_address(&"ß".repeat(30));
        assert!(api::FunctionName::new("hello", &format!("{address}-{}", u32::MAX)).is_ok());
    }
}
