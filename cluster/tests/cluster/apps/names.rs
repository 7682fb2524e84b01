//! Apps' addresses: their names on the local network, and the ports that Bramble assigns.

use api::{
    NodeFacts,
    apps::{Port, Protocol},
    leader::sync::SyncRequest,
    names::{LocalName, NameReport},
};
use cluster::{
    SettingsAction,
    apps::{Outline, ServiceOutline, names, orders::orders, ports, view},
};

use super::{Leader, card, facts, outline, pi};

/// Returns an app that publishes these container ports on automatically assigned host ports.
fn publishing(services: &[(&str, u16)]) -> Outline {
    let service = |(name, target): &(&str, u16)| {
        let port = Port {
            published: 0,
            target: *target,
            protocol: Protocol::Tcp,
        };
        let service = ServiceOutline {
            image: api::apps::MOSQUITTO_IMAGE.to_owned(),
            ports: vec![port],
            ..ServiceOutline::default()
        };
        ((*name).to_owned(), service)
    };
    Outline {
        services: services.iter().map(service).collect(),
        ..outline(64)
    }
}

fn numbers(outline: &Outline) -> Vec<u16> {
    let services = outline.services.values();
    services.map(|service| service.ports[0].published).collect()
}

fn deploy(leader: &mut Leader, name: &str, services: &[(&str, u16)]) -> Vec<u16> {
    let mut outline = publishing(services);
    ports::assign(&leader.state, name, &mut outline);
    leader.does(leader.put(name, outline.clone(), card(2)));
    numbers(&outline)
}

#[test]
fn assigned_port_is_kept_when_services_are_added_or_renamed() {
    let mut leader = Leader::with_shop();
    assert_eq!(deploy(&mut leader, "shop", &[("web", 80)]), [30000]);
    assert_eq!(deploy(&mut leader, "blog", &[("web", 80)]), [30001]);
    assert_eq!(
        deploy(&mut leader, "shop", &[("admin", 80), ("web", 80)]),
        [30002, 30000]
    );
    assert_eq!(
        deploy(&mut leader, "shop", &[("site", 81), ("web", 80)]),
        [30002, 30000]
    );
    assert_eq!(deploy(&mut leader, "shop", &[("renamed", 81)]), [30002]);
}

#[test]
fn a_restored_app_gets_its_ports_back_if_they_are_free() {
    let mut original = Leader::with_shop();
    deploy(&mut original, "shop", &[("admin", 81), ("web", 80)]);
    let saved = ports::published(original.shop());

    let mut leader = Leader::with_shop();
    assert_eq!(deploy(&mut leader, "blog", &[("web", 80)]), [30000]);
    let mut outline = publishing(&[("admin", 81), ("web", 80)]);
    ports::reclaim(&leader.state, "restored", &mut outline, &saved);
    ports::assign(&leader.state, "restored", &mut outline);
    assert_eq!(numbers(&outline), [30002, 30001]);
}

#[test]
fn app_hostname_is_derived_from_the_bramble_name() {
    let mut leader = Leader::with_shop();
    deploy(&mut leader, "shop", &[("web", 80)]);
    let shop = |leader: &Leader| view::app(leader.nodes(), "shop", leader.shop(), leader.wall());
    let url = |leader: &Leader| shop(leader).web.unwrap().url;
    assert_eq!(url(&leader), None, "no node publishes names yet");

    let mut request: SyncRequest = fixtures::report(facts(1));
    request.vitals.name = Some(NameReport {
        card: "home".to_owned(),
        taken: None,
        http_port: Some(80),
    });
    leader.receive_report(pi(1), &request).unwrap();
    assert_eq!(url(&leader).unwrap(), "http://shop-home.local");
    assert_eq!(names::owner(leader.nodes(), "shop-home"), Some("shop"));

    let name = Some(LocalName {
        name: "lab".to_owned(),
        replaces: None,
    });
    leader.does(SettingsAction::SetLocalName { name });
    assert_eq!(url(&leader).unwrap(), "http://shop-lab.local");

    let name = "shop-lab".to_owned();
    leader.admit(4, NodeFacts { name, ..facts(4) }, 4000);
    assert_eq!(url(&leader), None);
    assert!(shop(&leader).warnings[0].text.contains("belongs to a Pi"));
    assert!(orders(&leader.state, pi(1)).node_names.contains("shop-lab"));
}
