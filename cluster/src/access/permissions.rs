//! Checks whether a user may perform an action.

use std::{collections::BTreeSet, fmt};

use api::FunctionSpec;

pub use crate::roles::{Permission, Role};
use crate::{
    access::users::User,
    roles::Requirement,
    state::{State, action::Action},
};

/// Why a user may not change something: what is missing, and who can help.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denied {
    /// The user was removed.
    Removed(String),
    /// Their role does not allow it.
    Role {
        /// Their role.
        role: Role,
        /// The roles that do.
        needed: &'static [Role],
    },
    /// They change things only in some namespaces.
    Elsewhere {
        /// These.
        own: BTreeSet<String>,
        /// The other one; `None` if it concerns the whole bramble.
        namespace: Option<String>,
    },
    /// Their lesson is paused.
    Paused {
        /// Its title.
        lesson: String,
    },
    /// Only a teacher may do this to a lesson's functions. The string completes the message.
    OnlyTeacher(&'static str),
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Removed(user) => write!(f, "the user {user} was removed: ask an admin"),
            Self::Role { role, needed } => {
                let needed: Vec<_> = needed.iter().map(Role::to_string).collect();
                let needed = needed.join(" or ");
                write!(
                    f,
                    "this needs the role {needed}, and yours is {role}: ask an admin"
                )
            }
            Self::Elsewhere { own, namespace } => {
                match namespace {
                    Some(namespace) => write!(f, "this is in the namespace {namespace}")?,
                    None => f.write_str("this concerns the whole bramble")?,
                }
                let own: Vec<_> = own.iter().map(String::as_str).collect();
                match own.is_empty() {
                    true => f.write_str(", and you may change nothing: ask an admin"),
                    false => write!(
                        f,
                        ", and you change things only in {}: ask an admin",
                        own.join(", ")
                    ),
                }
            }
            Self::Paused { lesson } => {
                write!(
                    f,
                    "the lesson {lesson} is paused: wait until your teacher goes on"
                )
            }
            Self::OnlyTeacher(what) => {
                write!(
                    f,
                    "only your teacher can {what}: ask for a copy of a function that has this already"
                )
            }
        }
    }
}

impl std::error::Error for Denied {}

/// Whether `user` may do `action`.
///
/// # Errors
/// [`Denied`] if not.
pub fn check(state: &State, user: &str, action: &Action) -> Result<(), Denied> {
    let who = known(state, user)?;
    if matches!(action, Action::Access(action) if action.is_own(state, user, who)) {
        return Ok(());
    }
    let Requirement {
        permission,
        namespaces,
        deploys,
    } = action.requirement(state);
    let allowed = match namespaces {
        None => allows(state, user, permission, None),
        Some(namespaces) if namespaces.is_empty() => has_role(who, permission),
        Some(namespaces) => namespaces
            .into_iter()
            .try_for_each(|namespace| allows(state, user, permission, Some(namespace))),
    };
    allowed?;
    deploys
        .filter(|_| who.namespaces.is_some())
        .map_or(Ok(()), |spec| stays_in_lesson(state, spec))
}

/// Keeps pupils from making a function public, giving it devices or subscribing it to MQTT topics, because anyone with
/// the lesson's code can become a pupil. Anything that a teacher has already set is allowed.
fn stays_in_lesson(state: &State, spec: &FunctionSpec) -> Result<(), Denied> {
    let namespace = state.namespace(spec.name.namespace());
    if namespace.is_none_or(|namespace| namespace.pupil.is_none()) {
        return Ok(());
    }
    let before = state.function(&spec.name).map(|function| &*function.spec);
    let had_devices = before.map(FunctionSpec::devices).unwrap_or_default();
    let had_topic = |topic: &str| before.is_some_and(|before| before.topics().any(|had| had == topic));
    let what = if spec.is_public() && !before.is_some_and(FunctionSpec::is_public) {
        "make a function public"
    } else if !spec.devices().without(&had_devices).is_empty() {
        "let a function use devices"
    } else if !spec.topics().all(had_topic) {
        "have MQTT messages call a function"
    } else {
        return Ok(());
    };
    Err(Denied::OnlyTeacher(what))
}

/// Whether `user` has `permission` in `namespace`, or in the whole bramble.
///
/// # Errors
/// [`Denied`] if not.
pub fn allows(
    state: &State,
    user: &str,
    permission: Permission,
    namespace: Option<&str>,
) -> Result<(), Denied> {
    let who = known(state, user)?;
    has_role(who, permission)?;
    let Some(own) = &who.namespaces else {
        return Ok(());
    };
    if !namespace.is_some_and(|namespace| own.contains(namespace)) {
        return Err(Denied::Elsewhere {
            own: own.clone(),
            namespace: namespace.map(str::to_owned),
        });
    }
    match state.paused_lesson(user) {
        Some(lesson) => Err(Denied::Paused {
            lesson: lesson.title.clone(),
        }),
        None => Ok(()),
    }
}

fn known<'a>(state: &'a State, user: &str) -> Result<&'a User, Denied> {
    let found = state.users().get(user);
    found.ok_or_else(|| Denied::Removed(user.to_owned()))
}

fn has_role(who: &User, permission: Permission) -> Result<(), Denied> {
    let denied = Denied::Role {
        role: who.role,
        needed: permission.roles(),
    };
    who.role.may(permission).then_some(()).ok_or(denied)
}

#[cfg(test)]
mod tests;
