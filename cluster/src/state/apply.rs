//! State transitions: one `match` over every possible command.
//!
//! Runs on every controller, in every released version of this program, so it decides nothing: no clock, no
//! randomness, no scheduling; every decision is already in the command. A refused command leaves the state as it was.

use api::{Revision, Timestamp};

use crate::{
    nodes::Authority,
    state::{
        State,
        command::{Action, Actor, Command},
        outcome::{Outcome, Refusal},
    },
};

impl State {
    /// Applies one committed command.
    pub fn apply(&mut self, command: Command) -> Outcome {
        let last = match &command.action {
            Action::Restore { revision, .. } => self.revision.max(*revision),
            _ => self.revision,
        };
        let revision = last.0 + 1;
        let mut change = Change {
            state: self,
            at: command.at,
            actor: &command.actor,
            revision,
            limits: Limits::Released,
        };
        match change.checked(command.action) {
            Ok(()) => {
                self.revision = Revision(revision);
                self.worked |= matches!(command.actor, Actor::User(_));
                Outcome::Applied(self.revision)
            }
            Err(refusal) => Outcome::Refused(refusal),
        }
    }
}

/// One command being applied.
pub(crate) struct Change<'a> {
    pub(crate) state: &'a mut State,
    /// When it was proposed.
    pub(crate) at: Timestamp,
    pub(crate) actor: &'a Actor,
    /// The revision that the state has afterwards, unless the command is refused.
    pub(crate) revision: u64,
    pub(crate) limits: Limits,
}

/// The limits on source code and key-value data that hold for a command.
#[derive(Clone, Copy)]
pub(crate) enum Limits {
    /// The totals of version 0.6. They are part of what its commands mean.
    Released,
    /// Those of an [`Action::Admitted`].
    Admitted { source_bytes: Option<u64> },
}

impl Limits {
    /// Returns the total that takes the place of a `released` one. Shares add up to less, even on top of data from a release.
    pub(crate) const fn total(self, released: usize) -> usize {
        match self {
            Self::Released => released,
            Self::Admitted { .. } => 4 * released,
        }
    }
}

/// The refusal of one more of something that there are `most` of.
pub(crate) fn too_many(what: &str, most: usize) -> Refusal {
    Refusal::TooMany {
        what: what.to_owned(),
        most: u32::try_from(most).unwrap_or(u32::MAX),
    }
}

impl Change<'_> {
    /// Refuses users' changes once the bramble has ended: they would be lost.
    fn checked(&mut self, action: Action) -> Result<(), Refusal> {
        match (self.actor, self.state.dissolved) {
            (Actor::User(_), Some(into)) => Err(Refusal::Dissolved(into)),
            _ => self.make(action),
        }
    }

    /// Every branch first checks, then changes.
    fn make(&mut self, action: Action) -> Result<(), Refusal> {
        match action {
            Action::Found { name } => self.found(name),
            Action::AdmitNode {
                id,
                facts,
                controller,
                awaited,
            } => {
                self.admit_node(id, *facts, controller, awaited);
                Ok(())
            }
            Action::RefuseNode { id, name } => {
                self.refuse_node(id, &name);
                Ok(())
            }
            Action::NoteAttempt { text } => {
                self.record(None, None, text);
                Ok(())
            }
            Action::SetController { id, controller } => self.set_controller(id, controller),
            Action::WishController { id, wish } => self.set_controller_preference(id, wish),
            Action::WantControllers { count } => {
                self.state.controllers_wanted = count;
                Ok(())
            }
            Action::NameNode { id, name } => self.name_node(id, name),
            Action::UpdateFacts { id, facts } => self.update_facts(id, *facts),
            Action::MarkNode { id, phase } => self.mark_node(id, phase),
            Action::Cordon { id, cordoned } => self.cordon(id, cordoned),
            Action::DrainNode { id } => self.drain_node(id),
            Action::Power { action, nodes } => self.power(action, nodes),
            Action::AllowDevices { id, devices } => self.allow_devices(id, devices),
            Action::RemoveNode { id } => self.remove_node(id),
            Action::ReplaceNode { id, old } => self.replace_node(id, old),
            Action::Lead { id } => self.lead(id),
            Action::PutFunction { spec, expect } => self.put_function(spec, expect),
            Action::DeploySource { spec, source, expect } => self.deploy_source(spec, source, expect),
            Action::ChangeSource {
                name,
                source,
                based_on,
            } => self.change_source(&name, source, based_on),
            Action::RemoveFunction { name } => self.remove_function(&name),
            Action::ScaleFunction {
                name,
                replicas,
                reason,
            } => self.scale_function(&name, replicas, &reason),
            Action::Rescale {
                name,
                relies_on,
                scaled_by_load,
                replicas,
                reason,
            } => {
                self.still_is(&name, relies_on, scaled_by_load)?;
                self.scale_function(&name, replicas, &reason)
            }
            Action::Assign {
                relies_on,
                place,
                drain,
            } => self.assign(&relies_on, place, &drain),
            Action::ReplicaPhases { node, changes, gone } => self.replica_phases(node, changes, &gone),
            Action::PutImageFacts { .. } => Ok(()),
            Action::PinImage {
                function,
                version,
                facts,
            } => self.pin_image(&function, version, facts),
            Action::PutImage { name, facts } => {
                self.put_image(name, facts);
                Ok(())
            }
            Action::RemoveImage { name } => self.remove_image(&name),
            Action::CleanImages { node, cleaned } => {
                self.note_cleaned(node, &cleaned);
                Ok(())
            }
            Action::PutSecret { name, value, expect } => self.put_secret(name, value, expect),
            Action::RemoveSecret { name } => self.remove_secret(&name),
            Action::PutKey { node, id, key } => self.put_key(node, id, key),
            Action::PutAuthority { certificate, key } => {
                self.state.authority = Some(Authority { certificate, key });
                Ok(())
            }
            Action::PutFirstVisitCode { code } => {
                self.put_first_visit_code(code);
                Ok(())
            }
            Action::Identify { id, until } => self.identify(id, until),
            Action::SetLights { settings } => {
                self.set_lights(settings);
                Ok(())
            }
            Action::SetSleep { after_s } => {
                self.set_sleep(after_s);
                Ok(())
            }
            Action::SetGateway { settings } => {
                self.set_gateway(settings);
                Ok(())
            }
            Action::PutUser {
                name,
                password_hash,
                role,
            } => {
                self.put_user(name, password_hash, role);
                Ok(())
            }
            Action::OpenSession { id, user, client } => self.open_session(id, user, client),
            Action::CloseSessions { ids } => {
                self.close_sessions(&ids);
                Ok(())
            }
            Action::SaveUser { name, user, expect } => self.save_user(name, user, expect),
            Action::TakeCardPassword {
                node,
                name,
                password_hash,
            } => {
                self.take_card_password(node, name, password_hash);
                Ok(())
            }
            Action::RemoveUser { name } => self.remove_user(&name),
            Action::PutToken { id, token } => self.put_token(id, token),
            Action::RemoveTokens { ids } => {
                self.state.tokens.retain(|id, _| !ids.contains(id));
                Ok(())
            }
            Action::PutNamespace {
                name,
                namespace,
                expect,
            } => self.put_namespace(name, namespace, expect),
            Action::ChangeNamespace { name, namespace } => self.change_namespace(name, namespace),
            Action::RemoveNamespace { name } => self.remove_namespace(&name),
            Action::StartLesson { code, lesson } => self.start_lesson(code, lesson),
            Action::JoinLesson {
                code,
                namespace,
                pupil,
                session,
                client,
            } => {
                self.join_lesson(code, namespace.clone(), pupil)?;
                session.map_or(Ok(()), |id| self.open_session(id, namespace, client))
            }
            Action::PauseLesson { code, paused } => self.pause_lesson(&code, paused),
            Action::EndLesson { code, keep } => self.end_lesson(&code, keep),
            Action::Dissolve { into, give_up } => self.dissolve(into, give_up),
            Action::CheckpointTotals { totals } => {
                self.checkpoint_totals(totals);
                Ok(())
            }
            Action::QueueCalls {
                file,
                bytes,
                calls,
                fired,
            } => {
                self.queue_calls(file, bytes, calls, fired);
                Ok(())
            }
            Action::SettleCalls { done, failed } => {
                self.settle_calls(&done, failed);
                Ok(())
            }
            Action::RetryCalls { calls } => {
                self.retry_calls(&calls);
                Ok(())
            }
            Action::RecordMqtt { record } => {
                self.state.mqtt = Some(record);
                Ok(())
            }
            Action::ChangeUpdate { change } => self.change_update(change),
            Action::WriteKeys { functions } => self.write_keys(functions),
            Action::DeleteKeys { name, key } => self.delete_keys(name, key.as_deref()),
            Action::Restore { revision, items } => self.restore(revision, items),
            Action::SetStickBackups { sticks } => {
                self.set_stick_backups(sticks);
                Ok(())
            }
            Action::NoteBackup { text, node, saved } => {
                self.note_backup(text, node, saved);
                Ok(())
            }
            Action::SetPortalName { name } => {
                self.set_portal_name(name);
                Ok(())
            }
            Action::SetTimeZone { zone } => {
                self.set_time_zone(zone);
                Ok(())
            }
            Action::SetShowCode { code } => {
                self.set_show_code(code);
                Ok(())
            }
            Action::ChangeHttps { change } => {
                self.change_https(change);
                Ok(())
            }
            Action::Admitted { action, source_bytes } => {
                self.limits = Limits::Admitted { source_bytes };
                self.make(*action)
            }
        }
    }

    /// Marks the routes as changed, so that gateways fetch them again.
    pub(crate) fn routes_changed(&mut self) {
        self.state.routes_revision = self.revision;
    }
}
