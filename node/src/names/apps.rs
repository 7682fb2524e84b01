//! Maintains the table of app names used by the publisher, the certificates and the HTTP listeners
//! (docs/apps/names.md).

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use api::apps::{
    MAX_APPS,
    names::{host_name, local_name},
    sync::Orders,
};
use gateway::Gateway;
use tokio::sync::watch;
use tracing::warn;

use super::NameChannels;
use crate::card::home::NodeDirectory;

/// The number of former names that are remembered.
const MAX_RETIRED: usize = 4 * MAX_APPS;

/// What an app's host name leads to. Such a name never leads to the portal, because the app's scripts would then share
/// the portal's origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NameTarget {
    /// The name belongs to this app.
    App(String),
    /// The app was removed, or no longer has this name or a port for it.
    Retired,
    /// The name may belong to an app, but this node has not reached a leader since it started.
    Pending,
}

/// The names of apps. Those on the local network are stored without `.local`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AppNames {
    /// Maps each name to its app.
    apps: BTreeMap<String, String>,
    /// Former host names of apps, newest first. Browsers may still have pages open under these names.
    retired: VecDeque<String>,
    /// The suffix that all app names share, used to recognise them until the list of apps is known. `None` after that.
    pending: Option<String>,
    /// The names of the bramble and its nodes, which always lead to the portal.
    reserved: BTreeSet<String>,
    /// The current and former extra names. Only these contain dots.
    extra: BTreeMap<String, NameTarget>,
}

impl AppNames {
    /// Creates the table at start-up, from the names that were `saved` earlier.
    pub(super) fn new(bramble: &str, saved: Vec<String>) -> Self {
        let (extra, saved): (Vec<_>, Vec<_>) = saved.into_iter().partition(|name| name.contains('.'));
        Self {
            apps: BTreeMap::new(),
            retired: saved.into(),
            pending: Some(format!("-{bramble}")),
            reserved: BTreeSet::new(),
            extra: extra
                .into_iter()
                .map(|name| (name, NameTarget::Pending))
                .collect(),
        }
    }

    /// Returns the updated table. `apps` lists the apps with a web port, or is `None` if they are unknown.
    fn next(&self, bramble: &str, mut reserved: BTreeSet<String>, apps: Option<Vec<&str>>) -> Self {
        reserved.insert(bramble.to_owned());
        let pending = apps.is_none().then(|| format!("-{bramble}"));
        let named = apps.into_iter().flatten().filter_map(|app| {
            let name = local_name(app, bramble, |name| reserved.contains(name));
            Some((name.ok()?, app.to_owned()))
        });
        let apps: BTreeMap<_, _> = named.collect();
        let earlier = self.apps.keys().chain(&self.retired);
        let retired = earlier.filter(|name| !apps.contains_key(*name));
        Self {
            retired: retired.take(MAX_RETIRED).cloned().collect(),
            apps,
            pending,
            reserved,
            extra: self.extra.clone(),
        }
    }

    /// Updates the extra names. A name that the orders omit stays retired, because a recovery can lose recent changes.
    fn update_extra(&mut self, orders: &Orders) {
        let known = std::mem::take(&mut self.extra).into_keys();
        let all = known.chain(orders.extra_names.iter().cloned());
        self.extra = all.map(|name| (name, NameTarget::Retired)).collect();
        for app in web_apps(orders) {
            for name in &orders.routes[app].names.extra {
                self.extra.insert(name.clone(), NameTarget::App(app.to_owned()));
            }
        }
    }

    /// Returns the current names on the local network.
    pub(crate) fn current(&self) -> impl Iterator<Item = &String> {
        self.apps.keys()
    }

    /// Returns the current and former app names. They are saved so that they do not lead to the portal after a restart.
    fn names_to_save(&self) -> Vec<String> {
        let names = self.apps.keys().chain(&self.retired);
        names
            .take(MAX_RETIRED)
            .chain(self.extra.keys())
            .cloned()
            .collect()
    }

    /// Looks up a `Host` header. Returns `None` if the name does not belong to an app.
    pub(crate) fn find_host(&self, host: &[u8]) -> Option<NameTarget> {
        match label(host) {
            Some(label) => self.find(&label),
            None => self.find_extra(host),
        }
    }

    /// Looks up a `Host` header among the extra names.
    pub(crate) fn find_extra(&self, host: &[u8]) -> Option<NameTarget> {
        if self.extra.is_empty() {
            return None;
        }
        self.extra.get(&host_name(str::from_utf8(host).ok()?)).cloned()
    }

    /// Looks up a name returned by [`label`]. Returns `None` if the name does not belong to an app.
    fn find(&self, label: &str) -> Option<NameTarget> {
        if self.reserved.contains(label) {
            None
        } else if let Some(app) = self.apps.get(label) {
            Some(NameTarget::App(app.clone()))
        } else if self
            .pending
            .as_deref()
            .is_some_and(|suffix| label.ends_with(suffix))
        {
            Some(NameTarget::Pending)
        } else {
            self.retired
                .iter()
                .any(|name| name == label)
                .then_some(NameTarget::Retired)
        }
    }
}

/// Returns the name in a `Host` header without `.local`, if it has the form of an app's name. This function runs for
/// every request.
///
/// The `.local` suffix is optional, because Windows also looks up a bare name by mDNS.
fn label(host: &[u8]) -> Option<String> {
    let host = host.split(|byte| *byte == b':').next()?;
    let host = host.strip_suffix(b".").unwrap_or(host);
    let mut parts = host.splitn(2, |byte| *byte == b'.');
    let label = parts.next()?;
    let is_local = parts
        .next()
        .is_none_or(|domain| domain.eq_ignore_ascii_case(b"local"));
    (is_local && label.contains(&b'-')).then(|| String::from_utf8_lossy(label).to_ascii_lowercase())
}

/// Returns the apps that have a web port.
fn web_apps(orders: &Orders) -> Vec<&str> {
    let with_port = orders
        .routes
        .iter()
        .filter(|(app, route)| route.web_target(app).is_some());
    with_port.map(|(app, _)| app.as_str()).collect()
}

/// Keeps the app name table in `channels` up to date, and saves the names to the node's directory when they change.
pub(crate) async fn follow(
    channels: NameChannels,
    mut orders: watch::Receiver<Option<Arc<Orders>>>,
    gateway: Gateway,
    home: NodeDirectory,
) {
    let mut saved = channels.apps.borrow().names_to_save();
    let (mut bramble, mut changes) = (channels.current.subscribe(), gateway.changes());
    loop {
        let (routes, latest) = (gateway.routes(), orders.borrow_and_update().clone());
        // Prefer the node names in the leader's orders. A new name can reach the routing table late.
        let mut nodes = match latest.as_deref().filter(|orders| !orders.node_names.is_empty()) {
            Some(orders) => orders.node_names.clone(),
            None => routes.names.values().cloned().collect(),
        };
        if latest.is_none() {
            nodes.insert(gateway.name());
        }
        let has_no_apps = !routes.nodes.is_empty() && !routes.apps;
        drop(routes);
        let apps = latest.as_deref().map(web_apps).or(has_no_apps.then(Vec::new));
        let name = bramble.borrow_and_update().clone();
        channels.apps.send_if_modified(|table| {
            let mut next = table.next(&name, nodes, apps);
            if let Some(orders) = &latest {
                next.update_extra(orders);
            }
            let is_changed = next != *table;
            *table = next;
            is_changed
        });
        let names = channels.apps.borrow().names_to_save();
        if names != saved {
            saved.clone_from(&names);
            if let Err(error) = home.run_blocking(move |home| home.save_app_names(&names)).await {
                warn!(%error, "failed to save the names of apps");
            }
        }
        tokio::select! {
            Ok(()) = orders.changed() => {}
            Ok(()) = bramble.changed() => {}
            Ok(()) = changes.changed() => {}
            else => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> BTreeSet<String> {
        ["pi-home".to_owned()].into()
    }

    #[test]
    fn host_label_ignores_case_port_and_local_suffix() {
        for host in [
            "shop-home.local",
            "shop-home",
            "Shop-Home.LOCAL:8080",
            "shop-home.local.:80",
        ] {
            assert_eq!(label(host.as_bytes()).as_deref(), Some("shop-home"), "{host}");
        }
        for host in [
            "",
            "home.local",
            "a.shop-home.local",
            "shop-home.example",
            "[fe80::1]:80",
        ] {
            assert_eq!(label(host.as_bytes()), None, "{host}");
        }
    }

    #[test]
    fn node_names_lead_to_the_portal_but_app_names_never_do() {
        let shop = Some(NameTarget::App("shop".to_owned()));
        let starting = AppNames::new("home", Vec::new()).next("home", nodes(), None);
        assert_eq!(starting.find("shop-home"), Some(NameTarget::Pending));
        assert_eq!(starting.find("pi-home"), None);

        let running = starting.next("home", nodes(), Some(vec!["shop", "pi"]));
        assert_eq!(Vec::from_iter(running.current()), ["shop-home"]);
        assert_eq!(running.find("shop-home"), shop);
        assert_eq!((running.find("pi-home"), running.find("my-home")), (None, None));

        let renamed = running.next("lab", nodes(), Some(vec!["shop"]));
        assert_eq!(renamed.find("shop-lab"), shop);
        let removed = renamed.next("lab", nodes(), Some(Vec::new()));
        for name in ["shop-home", "shop-lab"] {
            assert_eq!(removed.find(name), Some(NameTarget::Retired), "{name}");
        }
        assert_eq!(removed.next("lab", nodes(), Some(Vec::new())), removed);
        assert_eq!(
            removed
                .next("shop-lab", nodes(), Some(Vec::new()))
                .find("shop-lab"),
            None
        );
    }

    #[test]
    fn extra_name_is_exact_and_never_returns_to_the_portal() {
        let route = serde_json::json!({
            "node": api::NodeId::from_number(1),
            "namespaces": [],
            "services": {"web": {"address": "198.18.1.1", "ports": []}},
            "names": {"port": {"service": "web", "target": 80}, "extra": ["shop.lan"]},
        });
        let mut table = AppNames::new("home", Vec::new());
        table.update_extra(&Orders {
            routes: [("shop".to_owned(), serde_json::from_value(route).unwrap())].into(),
            extra_names: ["old.lan".to_owned(), "shop.lan".to_owned()].into(),
            ..Orders::default()
        });
        assert_eq!(
            table.find_host(b"Shop.LAN.:8080"),
            Some(NameTarget::App("shop".to_owned()))
        );
        assert_eq!(table.find_host(b"old.lan"), Some(NameTarget::Retired));
        for host in ["shop", "a.shop.lan", "shop.lan.example", "shop-home.lan"] {
            assert_eq!(table.find_host(host.as_bytes()), None, "{host}");
        }

        let mut restarted = AppNames::new("home", table.names_to_save()).next("home", nodes(), None);
        assert_eq!(restarted.find_host(b"shop.lan"), Some(NameTarget::Pending));
        restarted.update_extra(&Orders::default());
        assert_eq!(restarted.find_host(b"shop.lan"), Some(NameTarget::Retired));
        assert_eq!(restarted.names_to_save(), table.names_to_save());
    }

    #[test]
    fn former_app_name_does_not_lead_to_the_portal_after_a_restart() {
        let running = AppNames::new("home", Vec::new()).next("home", nodes(), Some(vec!["blog", "shop"]));
        let saved = running.next("lab", nodes(), Some(vec!["shop"])).names_to_save();

        let starting = AppNames::new("lab", saved.clone()).next("lab", nodes(), None);
        assert_eq!(starting.find("shop-lab"), Some(NameTarget::Pending));
        let restarted = starting.next("lab", nodes(), Some(vec!["shop"]));
        assert_eq!(
            restarted.find("shop-lab"),
            Some(NameTarget::App("shop".to_owned()))
        );
        for table in [starting, restarted] {
            assert_eq!(table.find("blog-home"), Some(NameTarget::Retired));
            assert_eq!(
                table.names_to_save(),
                saved,
                "a restart must not write to the card"
            );
        }
    }
}
