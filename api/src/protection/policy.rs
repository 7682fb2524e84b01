//! Applies a function's rules to a caller.

use std::{collections::BTreeSet, net::IpAddr};

use serde::{Deserialize, Serialize};

use super::{ANONYMOUS, Denial, Identity};
use crate::{FunctionName, access::namespaces::Network};

/// The rules for calling a protected function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// Whether callers need no credentials, so that only `networks` limits them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_anonymous: bool,
    /// The names of the callers that were granted access, including the function itself.
    #[serde(default)]
    pub grants: BTreeSet<String>,
    /// The networks that calls may come from, or `None` for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub networks: Option<BTreeSet<Network>>,
}

impl Policy {
    /// Checks whether `caller` may call `function`, and returns the caller's name to pass to the function.
    ///
    /// # Errors
    /// [`Denial`] if the call is not allowed.
    pub fn check<'a>(
        &self,
        function: &FunctionName,
        caller: Option<&'a Identity>,
        address: Option<IpAddr>,
    ) -> Result<&'a str, Denial> {
        let Some(caller) = caller else {
            self.check_address(address)?;
            return self
                .allows_anonymous
                .then_some(ANONYMOUS)
                .ok_or(Denial::NoCredentials);
        };
        let is_owner = caller.owns_all || caller.owns.contains(function.namespace());
        let is_granted = self.grants.contains(&caller.name)
            || caller
                .user
                .as_ref()
                .is_some_and(|user| self.grants.contains(user));
        // Skip the address check for functions that were granted access, because their addresses change with every
        // start. Also skip it for owners using the portal, who could change the rules anyway.
        let is_exempt = is_granted && caller.name.starts_with("function:") || is_owner && caller.is_portal;
        if !is_exempt {
            self.check_address(address)?;
        }
        if !caller.limited_to.is_empty() && !caller.limited_to.contains(function) {
            Err(Denial::OtherFunctions)
        } else if is_owner || is_granted || self.allows_anonymous {
            Ok(&caller.name)
        } else {
            Err(Denial::NotGranted(caller.name.clone()))
        }
    }

    /// Checks only the caller's address, which is `None` for a callback.
    ///
    /// # Errors
    /// [`Denial`] if the address is not allowed.
    pub fn check_address(&self, address: Option<IpAddr>) -> Result<(), Denial> {
        let Some(networks) = &self.networks else {
            return Ok(());
        };
        let address = address.ok_or(Denial::Callback)?.to_canonical();
        let is_allowed = networks.iter().any(|network| network.contains(address.into()));
        is_allowed.then_some(()).ok_or(Denial::Address(address))
    }

    /// Checks a queued call or a job's item. `admitted` is the caller name that [`Self::check`] returned when the call
    /// or job was accepted.
    ///
    /// # Errors
    /// [`Denial`] if the call or job was accepted without an access check that is now required.
    pub fn check_admitted<'a>(&self, admitted: Option<&'a str>) -> Result<&'a str, Denial> {
        admitted
            .filter(|name| self.allows_anonymous || *name != ANONYMOUS)
            .ok_or(Denial::AcceptedEarlier)
    }
}

/// Splits a list at commas and line breaks.
pub(crate) fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', '\n'])
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

/// Parses one item of the [`ALLOW`](super::ALLOW) annotation into a caller's name. `namespace` is the default namespace
/// for function names.
pub(crate) fn grant(text: &str, namespace: &str) -> Option<String> {
    let user =
        |name: &str| (!name.is_empty() && !name.contains([' ', ':', '/'])).then(|| Identity::user(name));
    let (kind, name) = text.split_once(':')?;
    let name = name.trim();
    let identity = match kind {
        "user" => user(name)?,
        "token" => {
            let (owner, token) = name.split_once('/').filter(|(_, token)| !token.is_empty())?;
            user(owner)?.with_token(token, BTreeSet::new())
        }
        "function" => {
            let (name, namespace) = name.split_once('.').unwrap_or((name, namespace));
            Identity::function(&FunctionName::new(name, namespace).ok()?)
        }
        _ => return None,
    };
    Some(identity.name)
}
