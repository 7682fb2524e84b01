//! Tests the keys that limit who can reach a service, and what it can reach.

use super::*;

pub(super) fn read_model(compose: &str) -> Model {
    model(&project(compose, &[]))
}

/// Returns a file with one service for each of `settings`, named `a`, `b` and so on.
pub(super) fn services(settings: &[&str], networks: &str) -> String {
    let services = ('a'..).zip(settings);
    let services = services.map(|(name, settings)| format!("  {name}: {{image: x, {settings}}}\n"));
    format!(
        "services:\n{}networks: {{{networks}}}",
        String::from_iter(services)
    )
}

/// Returns the pairs of services that share a Docker network, and `a>` if `a` is on one that leads outside.
fn connections(model: &Model) -> String {
    let mut found = Vec::new();
    for (name, service) in &model.services {
        let own = model.networks_of(service);
        found.extend(
            own.iter()
                .any(|network| !network.is_internal)
                .then(|| format!("{name}>")),
        );
        for (other, theirs) in model.services.iter().filter(|(other, _)| *other > name) {
            found.extend((!own.is_disjoint(&model.networks_of(theirs))).then(|| format!("{name}{other}")));
        }
    }
    found.join(" ")
}

#[test]
fn port_is_published_only_on_its_address() {
    for (address, expected) in [
        ("0.0.0.0", None),
        ("::", None),
        ("192.168.1.77", Some("192.168.1.77")),
        ("::ffff:192.168.1.77", Some("192.168.1.77")),
        ("2001:db8::5", Some("2001:db8::5")),
    ] {
        let short = if address.contains(':') {
            format!("[{address}]")
        } else {
            address.to_owned()
        };
        for compose in [
            web(&format!("ports: ['{short}:8000:80']")),
            web(&format!(
                "ports: [{{host_ip: '{address}', published: 8000, target: 80}}]"
            )),
            web("ports: ['8000:80']")
                + &format!(
                    "networks: {{default: {{driver_opts: {{com.docker.network.bridge.host_binding_ipv4: '{address}'}}}}}}"
                ),
        ] {
            let model = read_model(&compose);
            let ports = &model.services["web"].ports;
            let addresses = Vec::from_iter(ports.iter().map(|port| port.address));
            assert_eq!(
                addresses,
                [expected.map(|text| text.parse().unwrap())],
                "{compose}"
            );
            let named = api::apps::names::web_target("shop", None, [(&"web".to_owned(), ports)].into_iter());
            assert_eq!(named.is_some(), expected.is_none(), "{compose}");
        }
    }
}

#[test]
fn port_can_be_bound_twice_only_to_different_addresses() {
    for (ports, is_accepted) in [
        ("'10.0.0.1:81:80', '10.0.0.2:81:80', '127.0.0.1:81:80'", true),
        ("'0.0.0.0:81:80', '[::]:81:80'", true),
        ("'10.0.0.1:81:80', '10.0.0.1:81:81'", false),
        ("'81:80', '10.0.0.1:81:80'", false),
        ("'81:80', '127.0.0.1:81:80'", false),
    ] {
        let check = read(None, &project(&web(&format!("ports: [{ports}]")), &[])).check;
        assert_eq!(check.accepted, is_accepted, "{ports}");
    }
}

#[test]
fn internal_service_has_no_port_for_the_network_or_the_names() {
    let compose = web("ports: ['8000:80', '127.0.0.1:81:81']") + "networks: {default: {internal: true}}";
    let reading = read(None, &project(&compose, &[]));
    assert!(reading.loopback_ports.is_empty() && reading.model.unwrap().services["web"].ports.is_empty());
    assert!(reading.check.findings[0].reason.text.contains("add a network"));
}

#[test]
fn services_reach_only_those_that_share_a_network() {
    let (f, b, both) = ("networks: [f]", "networks: [b]", "networks: [f, b]");
    let (plain, closed) = ("f: , b: ", "f: , b: {internal: true}");
    let private = "f: {driver_opts: {com.docker.network.bridge.enable_icc: 'false'}}";
    let rows: [(&[&str], &str, &str, usize); 12] = [
        (&["", ""], "", "a> ab b>", 1),
        (&[both, b], plain, "a> ab b>", 1),
        (&[both, b], closed, "a> ab", 2),
        (&[f, both, b], plain, "a> ab b> bc c>", 2),
        (&[f, both, b], closed, "a> ab b> bc", 2),
        (&[both, b, ""], closed, "a> ab c>", 3),
        (&[f, b], "f: {name: same}, b: {name: same}", "a> ab b>", 1),
        (&[f, b], "f: {internal: true}, b: {internal: true}", "", 2),
        (&[f, f], private, "a> b>", 2),
        (&["network_mode: bridge", ""], "", "a> b>", 2),
        (&["network_mode: host", f, b], closed, "a> ab b>", 2),
        (&["network_mode: host", ""], "default: {internal: true}", "a>", 2),
    ];
    for (settings, networks, expected, subnets) in rows {
        let compose = services(settings, networks);
        let model = read_model(&compose);
        assert_eq!(
            (connections(&model).as_str(), model.networks().len()),
            (expected, subnets),
            "{compose}"
        );
    }
}

#[test]
fn leaving_out_networks_never_changes_who_reaches_whom() {
    for seed in 0..300 {
        let mut random = fastrand::Rng::with_seed(seed);
        // Each service's networks, and the internal ones, as bits.
        let (joined, internal) = ([(); 5].map(|()| random.u8(1..32)), random.u8(..32));
        let list = |bits: u8, text: &dyn Fn(u8) -> String| {
            Vec::from_iter((0..5).filter(|n| (bits >> n) & 1 == 1).map(text)).join(", ")
        };
        let settings = joined.map(|bits| format!("networks: [{}]", list(bits, &|n| format!("n{n}"))));
        let networks = list(internal, &|n| format!("n{n}: {{internal: true}}"));
        let compose = services(&settings.each_ref().map(String::as_str), &networks);
        let mut expected = Vec::new();
        for (name, own) in ('a'..).zip(joined) {
            expected.extend((own & !internal != 0).then(|| format!("{name}>")));
            let others = ('a'..)
                .zip(joined)
                .filter(|(other, theirs)| *other > name && own & theirs != 0);
            expected.extend(others.map(|(other, _)| format!("{name}{other}")));
        }
        assert_eq!(
            connections(&read_model(&compose)),
            expected.join(" "),
            "{compose}"
        );
    }
}

#[test]
fn app_cannot_take_all_of_dockers_subnets() {
    let settings = Vec::from_iter((0..17).map(|n| format!("networks: [n{n}]")));
    let settings = Vec::from_iter(settings.iter().map(String::as_str));
    let is_accepted = |settings| read(None, &project(&services(settings, ""), &[])).check.accepted;
    assert!(is_accepted(&settings[..16]) && !is_accepted(&settings));
}

#[test]
fn service_is_internal_only_if_all_its_networks_are() {
    for (setting, networks, expected) in [
        ("networks: [back]", "{back: {internal: true}}", true),
        (
            "networks: {back: {aliases: [db]}}",
            "{back: {internal: 'True'}}",
            true,
        ),
        ("networks: {back: }", "{back: {internal: ture}}", true),
        ("", "{default: {internal: true}}", true),
        ("networks: [back]", "{back: {internal: false}}", false),
        ("networks: [back, default]", "{back: {internal: true}}", false),
        (
            "networks: [back, front]",
            "{back: {internal: true}, front: }",
            false,
        ),
        ("", "{back: {internal: true}}", false),
        ("network_mode: bridge", "{default: {internal: true}}", false),
    ] {
        let compose = web(setting) + &format!("networks: {networks}");
        assert_eq!(
            model(&project(&compose, &[])).services["web"].is_internal,
            expected,
            "{compose}"
        );
    }
}
