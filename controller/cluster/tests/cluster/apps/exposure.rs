//! Apps that an earlier release deployed with more access than their files allow.

use api::apps::{Model, Port, Protocol, Service};
use cluster::apps::{
    exposure::{self, Exposure},
    view,
};

use super::{Leader, card, harness::assert_contains, outline};

fn model(service: Service) -> Model {
    Model {
        services: [("db".to_owned(), service)].into(),
        ..Model::default()
    }
}

#[test]
fn extra_access_is_shown_until_the_next_deployment() {
    let mut leader = Leader::with_shop();
    let port = Port {
        published: 3306,
        target: 3306,
        protocol: Protocol::Tcp,
    };
    let deployed = model(Service {
        ports: vec![port],
        ..Service::default()
    });
    let intended = model(Service {
        is_internal: true,
        ..Service::default()
    });
    assert_eq!(Exposure::of(1, [].into(), &intended, &intended).text(), None);

    let version = exposure::unchecked(leader.nodes()).unwrap().1.version;
    let found = Exposure::of(version, [].into(), &deployed, &intended);
    leader
        .memory
        .apps
        .record_exposure(leader.state.apps(), "shop".to_owned(), found);
    assert!(exposure::unchecked(leader.nodes()).is_none());
    let shown = |leader: &Leader| view::app(leader.nodes(), "shop", leader.shop(), leader.wall()).exposure;
    assert_contains(shown(&leader).unwrap().text, "db:3306/tcp");
    assert_contains(shown(&leader).unwrap().text, "internal networks: db");

    leader.does(leader.put("shop", outline(64), card(2)));
    assert!(shown(&leader).is_none() && exposure::unchecked(leader.nodes()).is_some());
}
