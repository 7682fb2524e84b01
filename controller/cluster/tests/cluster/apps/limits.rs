//! The limits that Compose files put on access.

use api::apps::{
    Port, Protocol,
    names::{NameSettings, WebPort},
    sync::Route,
};
use cluster::{
    Action, AppAction,
    apps::{AppChange, Outline, orders::orders, view},
    sealed::Sealed,
};

use super::{Leader, card, facts, harness::assert_contains, outline, pi, problems::Watch};

fn publishing(address: Option<&str>) -> Outline {
    let mut outline = outline(64);
    outline.services.get_mut("db").unwrap().ports = vec![Port {
        published: 8000,
        target: 80,
        protocol: Protocol::Tcp,
        address: address.map(|address| address.parse().unwrap()),
    }];
    outline
}

/// Returns a bramble whose app publishes a port on every address, and has chosen it for its names.
fn with_open_port() -> Leader {
    let mut leader = Leader::with_shop();
    leader.does(leader.put("shop", publishing(None), card(2)));
    let port = Some(WebPort {
        service: "db".to_owned(),
        target: 80,
    });
    leader.change(AppChange::Names(NameSettings {
        port,
        extra: [].into(),
    }));
    assert!(route(&leader).web_target("shop").is_some());
    leader
}

fn limit(leader: &Leader, outline: Outline) -> AppAction {
    let change = AppChange::Limit {
        version: leader.shop().version,
        definition: Sealed(String::new()),
        outline: Box::new(outline),
    };
    AppAction::change("shop", change)
}

fn route(leader: &Leader) -> Route {
    orders(&leader.state, pi(1)).routes.remove("shop").unwrap()
}

#[test]
fn bound_port_is_hidden_from_outdated_nodes_and_from_the_names() {
    let mut leader = with_open_port();
    leader.does(limit(&leader, publishing(Some("10.0.0.3"))));
    let route = route(&leader);
    assert_eq!(
        (
            route.services["db"].ports.len(),
            route.services["db"].bound_ports.len()
        ),
        (0, 1)
    );
    assert_eq!(route.web_target("shop"), None);
    assert!(leader.state.has_new_data());
    let put = leader.put("other", publishing(Some("10.0.0.3")), card(2));
    assert!(Action::from(put).is_new());
}

#[test]
fn names_never_lead_to_an_internal_service() {
    let mut leader = with_open_port();
    let mut outline = outline(64);
    outline.limits.internal.insert("db".to_owned());
    leader.does(leader.put("shop", outline, card(2)));
    assert_eq!(route(&leader).web_target("shop"), None);
    let shown = view::app(leader.nodes(), "shop", leader.shop(), leader.wall());
    assert!(shown.urls.is_empty());
    assert_contains(shown.warnings[0].text.clone(), "only on internal networks");
}

#[test]
fn lost_access_is_a_problem_until_the_next_deployment() {
    const ID: &str = "app-access-closed:shop";
    let mut watch = Watch::new(with_open_port());
    let mut closed = outline(64);
    closed.limits.closed = vec![api::Message::from("Port 80 is closed.").into()];
    let (before, action) = (watch.leader.shop().clone(), limit(&watch.leader, closed));
    watch.leader.does(action.clone());
    let after = watch.leader.shop();
    assert!(after.home == before.home && after.version > before.version);
    assert_contains(watch.leader.refusal(action), "changed in the meantime");
    watch.elect();
    assert_contains(watch.listed(ID).unwrap().text, "Port 80 is closed");
    watch.leader.does(watch.leader.put("shop", outline(64), card(2)));
    assert!(watch.listed(ID).is_none());
}

#[test]
fn address_that_no_pi_has_is_a_problem() {
    const ID: &str = "app-access-closed:shop";
    let mut watch = Watch::new(Leader::with_shop());
    watch
        .leader
        .does(watch.leader.put("shop", publishing(Some("10.0.0.3")), card(2)));
    assert_contains(watch.listed(ID).unwrap().text, "10.0.0.3:8000/tcp");
    let mut report = fixtures::report(facts(3));
    report.vitals.addresses.insert([10, 0, 0, 3].into());
    watch.leader.receive_report(pi(3), &report).unwrap();
    assert!(watch.listed(ID).is_none());
}
