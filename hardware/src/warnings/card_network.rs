//! The warning rules for the Wi-Fi access point and the fixed IP address in an SD card's settings.

use api::{message, nodes::sensors::ACCESS_POINT_LIMIT};

use super::{Code, WarningContext, rules::Finding};
use crate::Readings;

pub(super) fn access_point(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    let clients = readings.wifi_clients?;
    let (code, sentence) = if clients < ACCESS_POINT_LIMIT - 1 {
        (
            Code::AccessPointLimit,
            message!(
                "hardware.access-point-limit",
                "This Pi's Wi-Fi network supports about {limit} devices, including other Pis.",
                limit = ACCESS_POINT_LIMIT
            ),
        )
    } else {
        (
            Code::AccessPointFull,
            message!(
                "hardware.access-point-full",
                "{clients} devices are connected to this Pi's Wi-Fi network, which supports only about {limit}. \
                 More may be unable to join.",
                clients,
                limit = ACCESS_POINT_LIMIT
            ),
        )
    };
    let fix = message!(
        "hardware.access-point-fix",
        "Connect the Pis by cable, and use a Wi-Fi router for a whole class."
    );
    Some((code, sentence, fix))
}

pub(super) fn address_in_use(readings: &Readings, _: &WarningContext<'_>) -> Option<Finding> {
    Some((
        Code::AddressInUse,
        message!(
            "hardware.address-in-use",
            "This Pi's fixed address {address} is already in use by another device.",
            address = readings.address_in_use?.to_string()
        ),
        message!(
            "hardware.address-in-use-fix",
            "Give each Pi its own address in `bramble.toml`, then restart this Pi."
        ),
    ))
}
