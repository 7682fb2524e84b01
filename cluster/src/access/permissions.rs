//! What a user may change, decided from the action.

use std::{collections::BTreeSet, fmt};

use api::FunctionSpec;

pub use crate::roles::{Permission, Role};
use crate::{
    access::users::User,
    functions::secrets::is_for_all,
    state::{State, command::Action},
};

/// Why a user may not change something: what is missing, and who can help.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denied {
    /// Somebody removed the user.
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
    /// Only a teacher does this for functions of a lesson: how the sentence goes on.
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
    if is_own(state, user, who, action) {
        return Ok(());
    }
    let (permission, namespaces) = needed(state, action);
    let allowed = match namespaces {
        None => allows(state, user, permission, None),
        Some(namespaces) if namespaces.is_empty() => has_role(who, permission),
        Some(namespaces) => namespaces
            .into_iter()
            .try_for_each(|namespace| allows(state, user, permission, Some(namespace))),
    };
    allowed?;
    match action {
        Action::PutFunction { spec, .. } | Action::DeploySource { spec, .. } if who.namespaces.is_some() => {
            stays_in_lesson(state, spec)
        }
        _ => Ok(()),
    }
}

/// Refuses pupils' functions that people elsewhere, machines or wires would meet, unless a teacher has made them so: whoever knows the
/// code of a lesson is a pupil.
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

/// Whether it concerns nobody but the user: everybody changes their own password, and ends their own sessions and tokens.
fn is_own(state: &State, name: &str, who: &User, action: &Action) -> bool {
    match action {
        Action::SaveUser {
            name: other, user, ..
        } => other == name && (user.role, &user.namespaces) == (who.role, &who.namespaces),
        Action::OpenSession { user, .. } => user == name,
        Action::CloseSessions { ids } => {
            let mut sessions = ids.iter().filter_map(|id| state.sessions().get(id));
            sessions.all(|session| session.user == name)
        }
        Action::PutToken { token, .. } => token.user == name,
        Action::RemoveTokens { ids } => {
            let mut tokens = ids.iter().filter_map(|id| state.tokens().get(id));
            tokens.all(|token| token.user == name)
        }
        _ => false,
    }
}

/// What a change of the queued calls with these numbers needs.
fn of_calls<'a, 'b>(
    state: &'a State,
    numbers: impl Iterator<Item = &'b u64>,
) -> (Permission, Option<BTreeSet<&'a str>>) {
    let calls = numbers.filter_map(|number| state.queue().call(*number));
    let namespaces = calls.map(|(call, ..)| call.function.namespace());
    (Permission::ChangeFunctions, Some(namespaces.collect()))
}

/// The namespace that somebody changes who decides what functions with `spec` do; `None` if these read secrets that count for the
/// whole bramble.
fn place_of(spec: &FunctionSpec) -> Option<BTreeSet<&str>> {
    let namespace = spec.name.namespace();
    let is_for_all = spec.secrets.iter().any(|secret| is_for_all(namespace, secret));
    (!is_for_all).then(|| BTreeSet::from([namespace]))
}

/// The permission that `action` needs, and the namespaces that it changes; `None` if it concerns the whole bramble.
fn needed<'a>(state: &'a State, action: &'a Action) -> (Permission, Option<BTreeSet<&'a str>>) {
    let in_one = |namespace: &'a str| (Permission::ChangeFunctions, Some(BTreeSet::from([namespace])));
    match action {
        Action::PutFunction { spec, .. } | Action::DeploySource { spec, .. } => {
            (Permission::ChangeFunctions, place_of(spec))
        }
        Action::ChangeSource { name, .. } => match state.function(name) {
            Some(function) => (Permission::ChangeFunctions, place_of(&function.spec)),
            None => in_one(name.namespace()),
        },
        Action::RemoveFunction { name }
        | Action::ScaleFunction { name, .. }
        | Action::Rescale { name, .. }
        | Action::PinImage { function: name, .. }
        | Action::DeleteKeys { name, .. } => in_one(name.namespace()),
        Action::PutSecret { name, .. } | Action::RemoveSecret { name } => {
            match is_for_all(name.namespace(), name.name()) {
                true => (Permission::ChangeFunctions, None),
                false => in_one(name.namespace()),
            }
        }
        Action::Admitted { action, .. } => needed(state, action),
        Action::SettleCalls { done, failed } => of_calls(state, done.iter().chain(failed.keys())),
        Action::RetryCalls { calls } => of_calls(state, calls.iter()),
        Action::QueueCalls { calls, .. } => {
            let namespaces = calls.iter().map(|call| call.function.namespace());
            (Permission::ChangeFunctions, Some(namespaces.collect()))
        }
        Action::WriteKeys { functions } => {
            let namespaces = functions.keys().map(|function| function.namespace());
            (Permission::ChangeFunctions, Some(namespaces.collect()))
        }
        Action::PutImage { .. }
        | Action::RemoveImage { .. }
        | Action::PutImageFacts { .. }
        | Action::SetSleep { .. } => (Permission::ChangeFunctions, None),
        Action::PutUser { .. }
        | Action::SaveUser { .. }
        | Action::TakeCardPassword { .. }
        | Action::RemoveUser { .. }
        | Action::OpenSession { .. }
        | Action::CloseSessions { .. }
        | Action::PutToken { .. }
        | Action::RemoveTokens { .. } => (Permission::ChangeUsers, None),
        Action::PutNamespace { .. } | Action::ChangeNamespace { .. } | Action::RemoveNamespace { .. } => {
            (Permission::ChangeNamespaces, None)
        }
        Action::StartLesson { .. }
        | Action::JoinLesson { .. }
        | Action::PauseLesson { .. }
        | Action::SetShowCode { .. }
        | Action::EndLesson { .. } => (Permission::Teach, None),
        Action::Found { .. }
        | Action::AdmitNode { .. }
        | Action::RefuseNode { .. }
        | Action::NoteAttempt { .. }
        | Action::SetController { .. }
        | Action::WishController { .. }
        | Action::WantControllers { .. }
        | Action::NameNode { .. }
        | Action::UpdateFacts { .. }
        | Action::MarkNode { .. }
        | Action::Cordon { .. }
        | Action::DrainNode { .. }
        | Action::Power { .. }
        | Action::AllowDevices { .. }
        | Action::RemoveNode { .. }
        | Action::ReplaceNode { .. }
        | Action::Lead { .. }
        | Action::Assign { .. }
        | Action::ReplicaPhases { .. }
        | Action::CleanImages { .. }
        | Action::PutKey { .. }
        | Action::PutAuthority { .. }
        | Action::PutFirstVisitCode { .. }
        | Action::Identify { .. }
        | Action::SetLights { .. }
        | Action::SetGateway { .. }
        | Action::ChangeUpdate { .. }
        | Action::Dissolve { .. }
        | Action::CheckpointTotals { .. }
        | Action::RecordMqtt { .. }
        | Action::Restore { .. }
        | Action::SetStickBackups { .. }
        | Action::SetPortalName { .. }
        | Action::SetTimeZone { .. }
        | Action::ChangeHttps { .. }
        | Action::NoteBackup { .. } => (Permission::ChangeNodes, None),
    }
}

#[cfg(test)]
mod tests;
