//! State transitions for users, sessions and tokens.

use std::{collections::BTreeSet, sync::Arc};

use api::{NodeId, Revision, SessionId, message};

use crate::{
    access::{
        permissions::Role,
        sessions::{MAX_SESSIONS, Session},
        tokens::{MAX_TOKENS, Token},
        users::{MAX_CARD_PASSWORDS, MAX_USERS, User},
    },
    state::{
        activity::{About, Kind},
        apply::Change,
        command::{Actor, Expect},
        limit::{self, too_many},
        outcome::Refusal,
    },
};

impl Change<'_> {
    /// Stores the first-visit code, unless a user already exists.
    pub(crate) fn put_first_visit_code(&mut self, code: String) {
        if self.state.users.is_empty() {
            self.state.first_visit_code = Some(code);
        }
    }

    /// Creates or replaces a user. Always revokes the user's sessions and tokens, even if the password is unchanged.
    pub(crate) fn put_user(&mut self, name: String, password_hash: String, role: Role) {
        self.sign_out(&name);
        let user = User {
            password_hash,
            role,
            namespaces: None,
        };
        self.store_user(name, user);
    }

    /// Resets an admin's password to the one on a node's card, unless that password was used for a reset before. A node
    /// reads its card at every start, and must not undo a later password change.
    pub(crate) fn apply_card_password(&mut self, node: NodeId, name: String, password_hash: String) {
        if self.state.is_card_password_used(&password_hash) {
            return;
        }
        let used = &mut self.state.card_passwords;
        if used.len() >= MAX_CARD_PASSWORDS {
            used.remove(0);
        }
        used.push(SessionId::from_token(&password_hash));
        let node_name = self.state.node_name(node);
        let text = message!(
            "access.password-from-card",
            "The password for {name} was reset from the SD card of {node}.",
            name,
            node = node_name
        );
        let about = About {
            node: Some(node),
            ..About::name(&name)
        };
        self.put_user(name, password_hash, Role::Admin);
        self.record(Kind::User, about, text);
    }

    /// Creates or changes a user. Changing the password revokes all of the user's sessions and tokens.
    pub(crate) fn save_user(&mut self, name: String, user: User, expect: Expect) -> Result<(), Refusal> {
        let before = self.state.users.get(&name).cloned();
        let is_own = matches!(self.actor, Actor::User(actor) if *actor == name);
        let user = match &before {
            // Update only the password, because an admin may have changed the other fields since the user sent this
            // request.
            Some(before) if is_own && before.role != Role::Admin => User {
                password_hash: user.password_hash,
                ..before.clone()
            },
            _ => User {
                // Only deployers can be restricted to namespaces. Other roles can make changes either everywhere or
                // nowhere.
                namespaces: user.namespaces.filter(|_| user.role == Role::Deployer),
                ..user
            },
        };
        match (&before, expect) {
            (Some(_), Expect::Absent) => return Err(Refusal::UserExists(name)),
            (None, Expect::Present) => return Err(Refusal::NoSuchUser(name)),
            (None, _) => self.check_room_for_user()?,
            _ => {}
        }
        for namespace in user.namespaces.iter().flatten() {
            self.check_namespace(namespace)?;
        }
        if user.is_pupil() && !self.has_only_pupil_rights(&user) {
            return Err(Refusal::NeedsPassword(name));
        }
        if user.role != Role::Admin {
            self.check_not_last_admin(&name)?;
        }
        match before {
            None => {
                let text = message!(
                    "access.user-added",
                    "User {name} was added with the role {role}.",
                    name,
                    role = user.role
                );
                self.record(Kind::User, About::name(&name), text);
            }
            Some(before) => {
                if before.password_hash != user.password_hash {
                    self.sign_out(&name);
                    let text = message!(
                        "access.password-changed",
                        "The password for {name} was changed.",
                        name
                    );
                    self.record(Kind::User, About::name(&name), text);
                }
                if (before.role, &before.namespaces) != (user.role, &user.namespaces) {
                    let text = message!(
                        "access.permissions-changed",
                        "The permissions of {name} were changed (role: {role}).",
                        name,
                        role = user.role
                    );
                    self.record(Kind::User, About::name(&name), text);
                }
            }
        }
        self.store_user(name, user);
        Ok(())
    }

    /// Whether `user` has no more rights than a pupil.
    pub(crate) fn has_only_pupil_rights(&self, user: &User) -> bool {
        let belongs_to_pupil = |name: &String| {
            let namespace = self.state.namespaces.get(name);
            namespace.is_some_and(|namespace| namespace.pupil.is_some())
        };
        match (user.role, &user.namespaces) {
            (Role::Admin, _) | (Role::Deployer, None) => false,
            (Role::Deployer, Some(namespaces)) => namespaces.iter().all(belongs_to_pupil),
            (Role::Invoker | Role::Viewer, _) => true,
        }
    }

    pub(crate) fn check_room_for_user(&self) -> Result<(), Refusal> {
        if self.state.users.len() < MAX_USERS {
            Ok(())
        } else {
            Err(too_many(limit::USERS, MAX_USERS))
        }
    }

    /// Creates a user who has no password and can deploy only to the namespace with the same name.
    pub(crate) fn create_pupil(&mut self, name: String) {
        let user = User {
            password_hash: String::new(),
            role: Role::Deployer,
            namespaces: Some(BTreeSet::from([name.clone()])),
        };
        self.state.users.insert(name, user);
    }

    fn store_user(&mut self, name: String, user: User) {
        // A user who can sign in can create further users; the code is no longer needed.
        self.state.first_visit_code = None;
        self.state.users.insert(name, user);
    }

    pub(crate) fn remove_user(&mut self, name: &str) -> Result<(), Refusal> {
        if !self.state.users.contains_key(name) {
            return Err(Refusal::NoSuchUser(name.to_owned()));
        }
        self.check_not_last_admin(name)?;
        self.delete_user(name);
        let text = message!("access.user-removed", "User {name} was removed.", name);
        self.record(Kind::UserRemoved, About::name(name), text);
        Ok(())
    }

    /// Removes a user, with their sessions and tokens.
    pub(crate) fn delete_user(&mut self, name: &str) {
        self.state.users.remove(name);
        self.state.retained.forget_user(name);
        self.sign_out(name);
    }

    fn check_not_last_admin(&self, name: &str) -> Result<(), Refusal> {
        let users = self.state.users.iter();
        let mut admins = users.filter(|(_, user)| user.role == Role::Admin);
        match (admins.next(), admins.next()) {
            (Some((last, _)), None) if last == name => Err(Refusal::LastAdmin(name.to_owned())),
            _ => Ok(()),
        }
    }

    fn sign_out(&mut self, name: &str) {
        self.state.sessions.retain(|_, session| session.user != name);
        self.state.tokens.retain(|_, token| token.user != name);
    }

    /// Stores a new session. No event is added to the activity list, because sign-ins would push out other events. The
    /// session limit is enforced here too, although the proposing controller has already made room.
    pub(crate) fn open_session(
        &mut self,
        id: SessionId,
        user: String,
        client: Option<String>,
    ) -> Result<(), Refusal> {
        if !self.state.users.contains_key(&user) {
            return Err(Refusal::NoSuchUser(user));
        }
        if let Some(class) = self.state.lesson_of(&user)
            && class.is_closed
            && self.state.signs_in_with_code(&user)
        {
            return Err(Refusal::ClassClosed(class.title.clone()));
        }
        let sessions = &mut self.state.sessions;
        while sessions.len() >= MAX_SESSIONS
            && let Some(first) = sessions.iter().min_by_key(|(_, session)| session.opened)
        {
            let first = *first.0;
            sessions.remove(&first);
        }
        let session = Session {
            user,
            opened: Revision(self.revision),
            // Store the time only if a client is given, because replaying stored log entries relies on that.
            at: client.is_some().then_some(self.at),
            client: client.unwrap_or_default(),
        };
        sessions.insert(id, Arc::new(session));
        Ok(())
    }

    pub(crate) fn close_sessions(&mut self, closed: &BTreeSet<SessionId>) {
        self.state.sessions.retain(|id, _| !closed.contains(id));
    }

    pub(crate) fn put_token(&mut self, id: SessionId, token: Token) -> Result<(), Refusal> {
        if !self.state.users.contains_key(&token.user) {
            return Err(Refusal::NoSuchUser(token.user));
        }
        let user_tokens = self
            .state
            .tokens
            .values()
            .filter(|other| other.user == token.user);
        if user_tokens.count() >= MAX_TOKENS {
            return Err(too_many(limit::TOKENS, MAX_TOKENS));
        }
        let text = message!(
            "access.token-created",
            "Token {name} was created for {user}.",
            name = token.name,
            user = token.user
        );
        self.record(Kind::User, About::name(&token.user), text);
        self.state.retained.forget_token(&token.user, &token.name);
        self.state.tokens.insert(id, Arc::new(token));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
