//! Prevents grants to names that someone else could take later.

use std::collections::BTreeSet;

use api::{FunctionName, FunctionSpec, Message, message, protection::Identity};

use super::ProtectionAction;
use crate::{
    access::permissions::{Permission, allows},
    state::State,
};

impl State {
    /// Checks the grants that `user` adds by deploying `spec`. A token need not exist yet, because only its user can
    /// create it.
    ///
    /// # Errors
    /// If a grant names a caller that does not exist, and that somebody else could create.
    pub fn check_grants(&self, user: &str, spec: &FunctionSpec) -> Result<(), Message> {
        let before = self.last_rules(&spec.name);
        let known: BTreeSet<_> = before.into_iter().flat_map(FunctionSpec::grants).collect();
        for grant in spec.grants().filter(|grant| !known.contains(grant)) {
            if let Some(function) = granted_function(&grant) {
                let may_create = self.has_owner(&grant)
                    && allows(
                        self,
                        user,
                        Permission::ChangeFunctions,
                        Some(function.namespace()),
                    )
                    .is_ok();
                if !may_create && self.function(&function).is_none() {
                    return Err(message!(
                        "functions.grant-to-unknown-function",
                        "bramble.allow lists {grant}, which does not exist and which somebody else could create: deploy that function first, or remove the grant",
                        grant
                    ));
                }
            } else if !self.has_owner(&grant) {
                return Err(message!(
                    "functions.grant-to-unknown-user",
                    "bramble.allow lists {grant}, but that user does not exist: create the user first, or remove the grant",
                    grant
                ));
            }
        }
        Ok(())
    }

    /// Returns the action that withdraws unclaimed grants, if there are any. They come from stored data, from
    /// restores, and from the removal of a user or namespace whose token or function was never created.
    pub fn revoking_unclaimed_grants(&self) -> Option<ProtectionAction> {
        (!self.unclaimed_grants().is_empty()).then_some(ProtectionAction::RevokeUnclaimedGrants {})
    }

    /// Returns the granted callers whose user or namespace does not exist.
    pub(super) fn unclaimed_grants(&self) -> BTreeSet<String> {
        let current = self.functions.values().map(|function| &function.spec);
        let removed = self.retained.functions.values().map(|rules| &rules.spec);
        let grants = current.chain(removed).flat_map(|spec| spec.grants());
        grants.filter(|grant| !self.has_owner(grant)).collect()
    }

    /// Whether the user or the namespace that the caller `grant` belongs to exists.
    fn has_owner(&self, grant: &str) -> bool {
        if let Some(function) = granted_function(grant) {
            return self.namespace(function.namespace()).is_some();
        }
        let user = grant.split([':', '/']).nth(1).unwrap_or_default();
        let is_escaped = |name: &String| Identity::user(name).name.strip_prefix("user:") == Some(user);
        self.users.contains_key(user) || self.users.keys().any(is_escaped)
    }
}

fn granted_function(grant: &str) -> Option<FunctionName> {
    grant.strip_prefix("function:")?.parse().ok()
}
