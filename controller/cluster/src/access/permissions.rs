//! Checks whether a user may perform an action.

use std::{collections::BTreeSet, fmt};

use api::{FunctionSpec, Message, ToMessage, message};

pub use crate::roles::{Permission, Role};
use crate::{
    AccessAction,
    access::users::User,
    roles::Requirement,
    state::{State, action::Action, outcome::Refusal},
};

/// The reason why a user cannot make a change. The message names the missing permission and whom to ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denied {
    /// The user was removed.
    Removed(String),
    /// The user's role does not allow the change.
    Role {
        /// The user's role.
        role: Role,
        /// The roles that allow the change.
        needed: &'static [Role],
    },
    /// The user can make changes only in certain namespaces.
    OutOfScope {
        /// The namespaces that the user can change.
        own: BTreeSet<String>,
        /// The namespace that the user tried to change, or `None` if the change affects the whole bramble.
        namespace: Option<String>,
    },
    /// The user's class is paused or closed.
    Paused {
        /// The class's title.
        lesson: String,
        /// Whether the class is closed.
        is_closed: bool,
    },
    /// A pupil tried to make a function public.
    PublicFunction,
    /// A pupil tried to give a function access to hardware devices.
    Devices,
    /// A pupil tried to subscribe a function to MQTT topics.
    Topics,
    /// A pupil in a private class tried to create a token, which would work on any device without approval.
    Token,
}

impl ToMessage for Denied {
    fn message(&self) -> Message {
        match self {
            Self::Removed(user) => message!(
                "access.denied-removed",
                "user {user} no longer exists: ask an admin",
                user
            ),
            Self::Role { role, needed } => message!(
                "access.denied-role",
                "this requires the role {needed}, but your role is {role}: ask an admin",
                needed = any_of(needed),
                role
            ),
            Self::OutOfScope { own, namespace } => out_of_scope_message(own, namespace.as_deref()),
            Self::Paused {
                lesson,
                is_closed: true,
            } => Refusal::ClassClosed(lesson.clone()).message(),
            Self::Token => message!(
                "lessons.denied-token",
                "pupils in a private class cannot create tokens: ask your teacher for a password"
            ),
            Self::Paused { lesson, .. } => message!(
                "lessons.denied-paused",
                "the lesson {lesson} is paused: wait for your teacher to resume it",
                lesson
            ),
            Self::PublicFunction => message!(
                "lessons.denied-public",
                "only your teacher can make a function public: ask for a copy of a public function"
            ),
            Self::Devices => message!(
                "lessons.denied-devices",
                "only your teacher can let a function use devices: ask for a copy of a function that already uses them"
            ),
            Self::Topics => message!(
                "lessons.denied-topics",
                "only your teacher can subscribe a function to MQTT topics: ask for a copy of a function that is already subscribed"
            ),
        }
    }
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

impl std::error::Error for Denied {}

/// Joins the names of `roles` with "or".
fn any_of(roles: &[Role]) -> Message {
    let names = roles.iter().map(|role| Message::from(role.to_string()));
    names
        .reduce(|first, second| message!("access.either-role", "{first} or {second}", first, second))
        .unwrap_or_default()
}

/// Returns the message of [`Denied::OutOfScope`].
fn out_of_scope_message(own: &BTreeSet<String>, namespace: Option<&str>) -> Message {
    let own = own.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    match (namespace, own.is_empty()) {
        (Some(namespace), true) => message!(
            "access.denied-namespace-none",
            "you cannot make changes in namespace {namespace} or any other namespace: ask an admin",
            namespace
        ),
        (Some(namespace), false) => message!(
            "access.denied-namespace",
            "you cannot make changes in namespace {namespace}, only in {own}: ask an admin",
            namespace,
            own
        ),
        (None, true) => message!(
            "access.denied-bramble-none",
            "this affects the whole bramble, and you do not have permission to make changes: ask an admin"
        ),
        (None, false) => message!(
            "access.denied-bramble",
            "this affects the whole bramble, but you can only make changes in {own}: ask an admin",
            own
        ),
    }
}

/// Checks that `user` may perform `action`.
///
/// # Errors
/// [`Denied`] with the reason.
pub fn check(state: &State, user: &str, action: &Action) -> Result<(), Denied> {
    let account = find_user(state, user)?;
    if matches!(action, Action::Access(AccessAction::PutToken { .. })) && !may_use_tokens(state, user) {
        return Err(Denied::Token);
    }
    if matches!(action, Action::Access(action) if action.is_own(state, user, account)) {
        return Ok(());
    }
    let Requirement {
        permission,
        namespaces,
        deploys,
    } = action.requirement(state);
    let allowed = match namespaces {
        None => allows(state, user, permission, None),
        Some(namespaces) if namespaces.is_empty() => check_role(account, permission),
        Some(namespaces) => namespaces
            .into_iter()
            .try_for_each(|namespace| allows(state, user, permission, Some(namespace))),
    };
    allowed?;
    deploys
        .filter(|_| account.namespaces.is_some())
        .map_or(Ok(()), |spec| check_pupil_deployment(state, spec))
}

/// Prevents pupils from making a function public, giving it access to devices or subscribing it to MQTT topics, because
/// anyone with the lesson's code can become a pupil. Pupils may keep any such setting that a teacher has already made.
fn check_pupil_deployment(state: &State, spec: &FunctionSpec) -> Result<(), Denied> {
    let namespace = state.namespace(spec.name.namespace());
    if namespace.is_none_or(|namespace| namespace.pupil.is_none()) {
        return Ok(());
    }
    let before = state.function(&spec.name).map(|function| &*function.spec);
    let had_devices = before.map(FunctionSpec::devices).unwrap_or_default();
    let had_topic = |topic: &str| before.is_some_and(|before| before.topics().any(|had| had == topic));
    if spec.is_public() && !before.is_some_and(FunctionSpec::is_public) {
        Err(Denied::PublicFunction)
    } else if !spec.devices().without(&had_devices).is_empty() {
        Err(Denied::Devices)
    } else if !spec.topics().all(had_topic) {
        Err(Denied::Topics)
    } else {
        Ok(())
    }
}

/// Checks that `user` has `permission` in `namespace`, or in the whole bramble if `namespace` is `None`.
///
/// # Errors
/// [`Denied`] with the reason.
pub fn allows(
    state: &State,
    user: &str,
    permission: Permission,
    namespace: Option<&str>,
) -> Result<(), Denied> {
    let account = find_user(state, user)?;
    check_role(account, permission)?;
    let Some(own) = &account.namespaces else {
        return Ok(());
    };
    if !namespace.is_some_and(|namespace| own.contains(namespace)) {
        return Err(Denied::OutOfScope {
            own: own.clone(),
            namespace: namespace.map(str::to_owned),
        });
    }
    check_class(state, user)
}

/// Refuses a pupil whose class is paused or closed.
pub(crate) fn check_class(state: &State, user: &str) -> Result<(), Denied> {
    match state.lesson_of(user) {
        Some(lesson) if lesson.is_paused || lesson.is_closed => Err(Denied::Paused {
            lesson: lesson.title.clone(),
            is_closed: lesson.is_closed,
        }),
        _ => Ok(()),
    }
}

/// Whether the tokens of `user` are accepted. A pupil without a password must not use a token to enter a closed class,
/// or to bypass device approval in a private class.
pub fn may_use_tokens(state: &State, user: &str) -> bool {
    let class = state.lesson_of(user).filter(|_| state.signs_in_with_code(user));
    class.is_none_or(|class| !class.is_closed && !class.is_private)
}

fn find_user<'a>(state: &'a State, user: &str) -> Result<&'a User, Denied> {
    let found = state.users().get(user);
    found.ok_or_else(|| Denied::Removed(user.to_owned()))
}

fn check_role(user: &User, permission: Permission) -> Result<(), Denied> {
    let denied = Denied::Role {
        role: user.role,
        needed: permission.roles(),
    };
    user.role.may(permission).then_some(()).ok_or(denied)
}

#[cfg(test)]
mod tests;
