//! Tests files with the keys that twelve popular apps' makers use, and the rights that such files ask for.

use api::apps::{
    MountSource,
    rights::NetworkRight::{HomeNetwork, Tunnel},
};

use super::*;

#[test]
fn favourites_pass_the_check_and_gain_nothing_from_their_files() {
    let beside = [
        (".env", "UPLOAD_LOCATION=./library\nDB_PASSWORD=example"),
        ("docker-compose.env", ""),
    ];
    for (compose, right) in [
        (include_str!("files/favourites/adguard-home.yaml"), None),
        (
            include_str!("files/favourites/home-assistant.yaml"),
            Some(HomeNetwork),
        ),
        (include_str!("files/favourites/immich.yaml"), None),
        (include_str!("files/favourites/jellyfin.yaml"), None),
        (include_str!("files/favourites/paperless-ngx.yaml"), None),
        (include_str!("files/favourites/pi-hole.yaml"), None),
        (include_str!("files/favourites/syncthing.yaml"), Some(HomeNetwork)),
        (include_str!("files/favourites/tailscale.yaml"), Some(Tunnel)),
        (include_str!("files/favourites/uptime-kuma.yaml"), None),
        (include_str!("files/favourites/vaultwarden.yaml"), None),
        (include_str!("files/favourites/wg-easy.yaml"), Some(Tunnel)),
        (include_str!("files/favourites/zigbee2mqtt.yaml"), None),
    ] {
        let project = project(compose, &beside);
        let (model, check) = (model(&project), read(None, &project).check);
        assert_eq!(
            (model.network_right(), check.network_right),
            (right, right),
            "{compose}"
        );
        let names_right = check
            .findings
            .iter()
            .any(|finding| finding.reason.text.contains("bramble app grant"));
        assert_eq!(names_right, right.is_some(), "{compose}");
        for service in model.services.values() {
            assert!(service.cap_add.is_empty(), "{compose}");
            let mut mounts = service
                .mounts
                .iter()
                .filter(|mount| mount.source != MountSource::LocalTime);
            assert!(mounts.all(|mount| {
                !["/run", "/lib", "/dev"]
                    .iter()
                    .any(|system| mount.target.starts_with(system))
            }));
        }
    }
}

#[test]
fn no_app_needs_both_rights() {
    for compose in [
        web("network_mode: host\n    devices: [/dev/net/tun]"),
        web("network_mode: host\n  vpn: {image: x, devices: [/dev/net/tun]}"),
    ] {
        let check = read(None, &project(&compose, &[])).check;
        let refusal = check
            .findings
            .iter()
            .find(|finding| finding.verdict == Verdict::Refused);
        assert!(refusal.unwrap().reason.text.contains("both"), "{compose}");
    }
}

#[test]
fn services_on_the_home_network_share_one_address_and_have_no_raw_sockets() {
    let compose = "services:
  assistant: {image: x, network_mode: host, depends_on: [matter], dns: [9.9.9.9], cap_add: [NET_RAW]}
  matter: {image: x, network_mode: host, ports: ['5580:5580'], depends_on: {init: {condition: service_completed_successfully}}}
  sidecar: {image: x, network_mode: 'service:assistant', cap_add: [NET_RAW]}
  chained: {image: x, network_mode: 'service:sidecar', cap_add: [NET_RAW]}
  init: {image: x, network_mode: host}
  db: {image: x}";
    let services = model(&project(compose, &[])).services;
    let owners = ["assistant", "matter", "chained", "init"].map(|name| services[name].network_of.as_deref());
    assert_eq!(owners, [Some("matter"), None, Some("matter"), None]);
    assert!(
        services
            .values()
            .all(|service| service.cap_add.is_empty() && service.ports.is_empty())
    );
    assert_eq!(
        (services["matter"].dns.len(), services["init"].network_right),
        (1, None)
    );
}
