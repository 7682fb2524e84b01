//! State transitions for the key-value store.

use std::{collections::BTreeMap, sync::Arc};

use api::{FunctionName, message};

use crate::state::{
    activity::{About, Kind},
    apply::Change,
};
use crate::{
    kv::{KeyChanges, Value},
    state::outcome::{Refusal, Stale},
};

impl Change<'_> {
    pub(crate) fn write_keys(
        &mut self,
        functions: BTreeMap<FunctionName, KeyChanges>,
    ) -> Result<(), Refusal> {
        for (name, changes) in &functions {
            let changed = self.state.keys(name).map_or(0, |keys| keys.revision);
            if changed != changes.relies_on || self.state.function(name).is_none() {
                return Err(Refusal::Stale(Stale::Function(name.clone())));
            }
        }
        for (name, changes) in functions {
            self.change_keys(name, |values| {
                for (key, value) in changes.values {
                    match value {
                        Some(value) => values.insert(key, value),
                        None => values.remove(&key),
                    };
                }
            });
        }
        Ok(())
    }

    pub(crate) fn delete_keys(&mut self, name: FunctionName, key: Option<&str>) -> Result<(), Refusal> {
        if self.state.function(&name).is_none() {
            return Err(Refusal::NoSuchFunction(name));
        }
        let text = match key {
            Some(key) => message!(
                "kv.key-deleted",
                "Key `{key}` was deleted from the key-value store of {name}.",
                key,
                name
            ),
            None => message!("kv.cleared", "The key-value store of {name} was cleared.", name),
        };
        self.change_keys(name.clone(), |values| match key {
            Some(key) => _ = values.remove(key),
            None => values.clear(),
        });
        self.record(Kind::Function, About::function(name), text);
        Ok(())
    }

    fn change_keys(&mut self, name: FunctionName, change: impl FnOnce(&mut BTreeMap<String, Value>)) {
        let keys = Arc::make_mut(self.state.kv.entry(name.clone()).or_default());
        keys.revision = self.revision;
        change(&mut keys.values);
        if keys.values.is_empty() {
            self.state.kv.remove(&name);
        }
    }
}
