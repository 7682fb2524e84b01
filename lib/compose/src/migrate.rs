//! Applies a file's limits on access to a model that a release before 0.11 stored without them.
//!
//! Everything else in the model stays as it is, because this release may read the file differently.

use api::{
    Message,
    apps::{Model, Port, Project},
    message,
};

use crate::{app, reader::Reader};

/// Takes from `model` any access that `project` does not allow, and never adds any. Returns sentences that say what was
/// closed, and how to open it again.
pub fn apply_limits(name: &str, project: &Project, model: &mut Model) -> Vec<Message> {
    // The limits hold even if this release refuses another part of the file.
    let Some(intended) = app::read(&mut Reader::new(project), Some(name)) else {
        return Vec::new();
    };
    let separates = intended.separates_services()
        && !model.separates_services()
        && intended.services.keys().eq(model.services.keys());
    let [mut internal, mut internal_ports, mut closed, mut bound] = [const { Vec::new() }; 4];
    for (name, service) in &mut model.services {
        let Some(intended) = intended.services.get(name) else {
            continue;
        };
        if intended.is_internal && !std::mem::replace(&mut service.is_internal, true) {
            internal.push(name.clone());
        }
        if separates {
            service.networks.clone_from(&intended.networks);
        }
        for port in std::mem::take(&mut service.ports) {
            let allowed = allowed(port, &intended.ports);
            let list = match allowed[..] {
                [same] if same == port => None,
                [] if intended.is_internal => Some(&mut internal_ports),
                [] => Some(&mut closed),
                _ => Some(&mut bound),
            };
            if let Some(list) = list {
                list.push(format!("{name}:{}/{}", port.target, port.protocol));
            }
            service.ports.extend(allowed);
        }
    }
    let listed = |names: Vec<String>| (!names.is_empty()).then(|| names.join(", "));
    let sentences = [
        listed(internal_ports).map(|ports| message!(
            "compose.closed-internal-ports",
            "These ports are closed, because their services are only on internal networks: {ports}. To open one, add a network without `internal: true` to its service.",
            ports
        )),
        listed(closed).map(|ports| message!(
            "compose.closed-ports",
            "These ports are closed, because the file binds them to the loopback address: {ports}. To open one, remove its address.",
            ports
        )),
        listed(bound).map(|ports| message!(
            "compose.closed-addresses",
            "These ports are now open only on the address that the file gives them: {ports}. To open one on every Pi and for the app's names, remove its address.",
            ports
        )),
        listed(internal).map(|services| message!(
            "compose.closed-services",
            "These services no longer reach your network, the Internet or functions: {services}. To allow that, add a network without `internal: true` to them.",
            services
        )),
        separates.then(|| message!(
            "compose.closed-networks",
            "Services now reach only those that share a network with them. To connect two services, list the same network under `networks` for both."
        )),
    ];
    sentences.into_iter().flatten().collect()
}

/// Returns what remains of a published `port`, given the ports that the file publishes.
fn allowed(port: Port, intended: &[Port]) -> Vec<Port> {
    let same = |is_exact: bool| {
        let same = intended.iter().filter(move |other| {
            // Releases differ in the ports that they leave to the bramble to choose.
            let has_number =
                other.published == port.published || (!is_exact && other.published.min(port.published) == 0);
            has_number && (other.target, other.protocol) == (port.target, port.protocol)
        });
        Vec::from_iter(same.map(|other| other.address))
    };
    let addresses = Some(same(true)).filter(|found| !found.is_empty());
    let addresses = addresses.unwrap_or_else(|| same(false));
    if port.address.is_some() || addresses.contains(&None) {
        return vec![port];
    }
    addresses
        .into_iter()
        .map(|address| Port { address, ..port })
        .collect()
}
