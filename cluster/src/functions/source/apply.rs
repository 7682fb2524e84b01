//! State transitions for source code. Saving a new version does not restart the replicas.

use std::sync::Arc;

use api::{FunctionName, FunctionSpec, NodeId, ToMessage, message, source::Source};

use crate::{
    access::shares::{Exhausted, Resource},
    functions::source::{MAX_BYTES, SourceVersion, bytes, retained_versions},
    state::{
        activity::{Event, QUIET},
        apply::{Change, Limits},
        command::Expect,
        outcome::Refusal,
    },
};

impl Change<'_> {
    /// Replaces the replicas, unless nothing but the source code differs.
    pub(crate) fn deploy_source(
        &mut self,
        spec: Arc<FunctionSpec>,
        source: Arc<Source>,
        expect: Expect,
    ) -> Result<(), Refusal> {
        let name = spec.name.clone();
        let function = self.state.function(&name).filter(|_| expect != Expect::Absent);
        if function.is_some_and(|function| function.source.is_some() && function.spec == spec) {
            return self.change_source(&name, source, None);
        }
        let earlier = self.make_room(&name, &source)?;
        self.put_function(spec, expect)?;
        self.set_source(&name, source, earlier);
        Ok(())
    }

    /// Gives the replicas new source code, unless it is unchanged. Refused if the current version is no longer
    /// `based_on`.
    pub(crate) fn change_source(
        &mut self,
        name: &FunctionName,
        source: Arc<Source>,
        based_on: Option<u64>,
    ) -> Result<(), Refusal> {
        let function = self.state.function(name);
        let function = function.ok_or_else(|| Refusal::NoSuchFunction(name.clone()))?;
        let current = function.source.as_ref();
        let current = current.ok_or_else(|| Refusal::NoSource(name.clone()))?;
        if current.source == source {
            return Ok(());
        }
        if current.source.runtime != source.runtime || based_on.is_some_and(|seen| seen != current.version) {
            return Err(Refusal::SourceChanged {
                version: current.version,
                at: current.at,
                by: current.by.clone(),
            });
        }
        let version = function.version;
        let earlier = self.make_room(name, &source)?;
        self.set_source(name, source, earlier);
        let its = self.state.replicas_of(name);
        let its = its.filter(|(_, replica)| replica.version == version && !replica.is_draining());
        let nodes: Vec<NodeId> = its.map(|(_, replica)| replica.node).collect();
        for node in nodes {
            self.desired_changed(node);
        }
        self.record_change(name);
        Ok(())
    }

    /// Returns the earlier versions that fit alongside a new one within the total limit. Dropping history lets users
    /// edit a function even when the storage is full.
    fn make_room(&self, name: &FunctionName, new: &Source) -> Result<Vec<Arc<SourceVersion>>, Refusal> {
        let function = self.state.function(name);
        if let Limits::Admitted {
            source_bytes: Some(budget),
        } = self.limits
        {
            let others = self.state.functions().iter();
            let others = others.filter(|(other, _)| *other != name && other.namespace() == name.namespace());
            let current = bytes(others.filter_map(|(_, function)| function.source.as_ref()));
            if (current + new.bytes()) as u64 > budget {
                let (resource, share) = (Resource::Source, Some((name.namespace().to_owned(), budget)));
                return Err(Refusal::Quota(Exhausted { resource, share }.message()));
            }
        }
        let mut kept = function.map_or_else(Vec::new, |function| retained_versions(new, function));
        let others = self.state.functions().iter().filter(|(other, _)| *other != name);
        let others: usize = others.map(|(_, function)| function.source_bytes()).sum();
        let room = self.limits.total(MAX_BYTES).checked_sub(others + new.bytes());
        let room = room.ok_or(Refusal::NoRoomForSource)?;
        while bytes(&kept) > room {
            kept.remove(0);
        }
        Ok(kept)
    }

    /// Does nothing if the function has this source code already.
    fn set_source(&mut self, name: &FunctionName, source: Arc<Source>, earlier: Vec<Arc<SourceVersion>>) {
        let function = self
            .state
            .functions
            .get_mut(name)
            .expect("the caller has checked that the function exists");
        if function
            .source
            .as_ref()
            .is_some_and(|current| current.source == source)
        {
            return;
        }
        let function = Arc::make_mut(function);
        function.earlier_sources = earlier;
        function.source = Some(Arc::new(SourceVersion {
            version: self.revision,
            source,
            at: self.at,
            by: self.actor.clone(),
        }));
        if let Limits::Admitted {
            source_bytes: Some(budget),
        } = self.limits
        {
            self.drop_oldest_versions(name.namespace(), budget);
        }
    }

    /// Drops earlier versions in `namespace`, the oldest first, until its source code fits `budget`.
    fn drop_oldest_versions(&mut self, namespace: &str, budget: u64) {
        let functions = self.state.functions.iter_mut();
        let mut functions: Vec<_> = functions
            .filter_map(|(name, function)| (name.namespace() == namespace).then_some(function))
            .collect();
        let mut used: usize = functions.iter().map(|function| function.source_bytes()).sum();
        while used as u64 > budget {
            let with_history = functions
                .iter_mut()
                .filter(|function| !function.earlier_sources.is_empty());
            let Some(function) = with_history.min_by_key(|function| function.earlier_sources[0].version)
            else {
                return;
            };
            used -= Arc::make_mut(function).earlier_sources.remove(0).source.bytes();
        }
    }

    /// Records only one event for a series of saves by the same user.
    fn record_change(&mut self, name: &FunctionName) {
        let text = message!("source.changed", "The code of {name} was changed.", name);
        let is_recent = |event: &Event| {
            text == event.text && event.actor == *self.actor && self.at.since(event.time) < QUIET
        };
        if !self.state.activity().any(is_recent) {
            self.record(Some(name.clone()), None, text);
        }
    }
}
