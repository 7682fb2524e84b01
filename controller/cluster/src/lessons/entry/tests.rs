//! Tests which devices need a pupil's pictures, and the limit on guesses.

use api::v1::Picture::{Car, Cat, Moon};

use super::*;
use crate::{
    lessons::Lesson,
    testing::{World, bramble},
};

const SECRET: Pictures = Pictures([Cat, Moon, Car]);
const PROMPT: Step = Step::Prompt(PicturePrompt::Enter);

fn tablet() -> SessionId {
    SessionId::from_token("tablet")
}

fn secret() -> PictureSecret {
    PictureSecret::new(SECRET, SessionId::from_token("salt"))
}

fn join(world: World, name: &str, pictures: Option<PictureSecret>) -> World {
    world.does(LessonAction::JoinLesson {
        code: "class".to_owned(),
        namespace: name.to_owned(),
        pupil: Pupil {
            name: name.to_owned(),
            devices: vec![tablet()],
            pictures,
            ..Pupil::default()
        },
        session: None,
        client: None,
    })
}

/// Returns a class that Ada has joined on the tablet.
fn class(pictures: Option<PictureSecret>) -> World {
    let start = LessonAction::start("class".to_owned(), Lesson::default());
    join(bramble().does(start), "ada", pictures)
}

fn step(world: &World, change: impl FnOnce(&mut Attempt)) -> Step {
    let mut attempt = Attempt {
        device: tablet(),
        pictures: None,
        can_prompt: true,
        has_forgotten: false,
        is_approved: false,
    };
    change(&mut attempt);
    attempt.resume(&world.state, "ada", world.state.pupil("ada").unwrap())
}

#[test]
fn own_device_is_open_until_the_pupil_signs_out() {
    let world = class(Some(secret()));
    assert_eq!(step(&world, |_| ()), Step::Enter);
    assert_eq!(use_device(&world.state, "ada", tablet(), None), None);
    let lock = lock_devices(&world.state, "ada").unwrap();
    let world = world.does(lock);
    assert_eq!(lock_devices(&world.state, "ada"), None);
    assert_eq!(step(&world, |_| ()), PROMPT);
    let unlock = use_device(&world.state, "ada", tablet(), None).unwrap();
    assert_eq!(step(&world.does(unlock), |_| ()), Step::Enter);
}

#[test]
fn device_needs_pictures_once_another_pupil_has_used_it() {
    // This holds even if no lock was recorded.
    assert_eq!(step(&join(class(Some(secret())), "ben", None), |_| ()), PROMPT);
    // The other pupil may have been removed, or be in a class that remembers no devices.
    let world = class(Some(secret()));
    let other = use_device(&world.state, "ben", tablet(), None).unwrap();
    assert_eq!(step(&world.does(other), |_| ()), PROMPT);
}

#[test]
fn pupil_without_pictures_chooses_them_only_on_an_open_device_or_after_approval() {
    let choose = |attempt: &mut Attempt| attempt.pictures = Some(SECRET);
    assert_eq!(step(&class(None), |_| ()), Step::Prompt(PicturePrompt::Choose));
    assert_eq!(step(&class(None), choose), Step::Choose(SECRET));
    let shared = join(class(None), "ben", None);
    assert_eq!(step(&shared, choose), Step::Wait(JoinReason::NoPictures));
    assert_eq!(
        step(&shared, |attempt| attempt.is_approved = true),
        Step::Prompt(PicturePrompt::Choose)
    );
}

#[test]
fn pictures_cannot_be_guessed_from_a_new_device() {
    let guess = step(&class(Some(secret())), |attempt| {
        (attempt.device, attempt.pictures) = (SessionId::from_token("laptop"), Some(SECRET));
    });
    assert_eq!(guess, Step::Wait(JoinReason::NewDevice));
}

#[test]
fn correct_pictures_are_refused_after_too_many_guesses() {
    assert_eq!(secret().check(Pictures([Moon, Cat, Car])), None);
    let mut world = class(Some(secret()));
    for guess in 1..=MAX_GUESSES + 1 {
        world = world.does(LessonAction::CountGuess {
            namespace: "ada".to_owned(),
        });
        let stored = world.state.pupil("ada").unwrap().pictures.unwrap();
        assert_eq!(stored.check(SECRET), (guess <= MAX_GUESSES).then(secret));
    }
}

#[test]
fn approving_a_new_device_does_not_replace_the_pictures() {
    let laptop = SessionId::from_token("laptop");
    let world = class(Some(secret()));
    let forgotten = step(&world, |attempt| {
        (attempt.device, attempt.has_forgotten) = (laptop, true);
    });
    assert_eq!(forgotten, Step::Wait(JoinReason::NoPictures));
    let world = world.does(LessonAction::ApproveDevices {
        code: "class".to_owned(),
        devices: vec![("ada".to_owned(), laptop)],
    });
    assert_eq!(step(&world, |attempt| attempt.device = laptop), PROMPT);
}
