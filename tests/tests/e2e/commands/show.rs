//! `bramble nodes show`, from the kernel's files to the printed details.

use serde_json::{Value, json};
use tests::demo::{Demo, machine_says, node_folders};

use super::{
    operator::Operator,
    warnings::{WELL, keep_card_speed},
};

const THROTTLED: &str = "sys/bus/platform/drivers/raspberrypi-firmware/soc:firmware/get_throttled";

#[test]
fn all_details_of_a_board_are_shown() {
    let data = tempfile::tempdir().unwrap();
    let node = node_folders(data.path(), 1).remove(0);
    machine_says(&node, WELL);
    machine_says(
        &node,
        &[
            // The CPU was throttled before the first reading.
            (THROTTLED, "40000\n"),
            ("sys/block/mmcblk0/device/type", "SD\n"),
            ("sys/block/mmcblk0/device/name", "SC32G\n"),
            ("sys/block/mmcblk0/device/manfid", "0x000003\n"),
            ("sys/block/mmcblk0/device/date", "09/2023\n"),
            ("sys/block/mmcblk0/device/serial", "0x12345678\n"),
        ],
    );
    keep_card_speed(&node, 4, 9);
    let demo = Demo::builder()
        .data(data.path())
        .nodes(1)
        .engine("process")
        .start();
    let operator = Operator::new();
    operator.logs_in(&demo);
    let name = demo.node_names().remove(0);
    let show = || operator.succeeds(&format!("nodes show {name}"));

    let told = demo.wait("its sensors to be reported", || {
        let told = show();
        (told.contains("Power supply") && told.contains("Write latency")).then_some(told)
    });
    for line in [
        "version 1.4, revision b03114",
        "BCM2711, ",
        "2 GiB installed, ",
        "OK",
        "full speed; throttled at some point since boot",
        "SanDisk SC32G, 29 GiB, manufactured 09/2023, serial number 0x12345678",
        "typically 4.0 ms for a small write, 9.0 ms for the slowest 1%",
    ] {
        assert!(told.contains(line), "no {line:?} in\n{told}");
    }

    machine_says(&node, &[(THROTTLED, "4\n")]);
    demo.wait("it to be slowed", || {
        show().contains("currently throttled").then_some(())
    });
    machine_says(&node, &[(THROTTLED, "40000\n")]);
    let told = demo.wait("it to be fast again", || {
        let told = show();
        told.contains("full speed; throttled ").then_some(told)
    });
    assert!(
        told.contains(" s ago"),
        "includes the time of the last occurrence: {told}"
    );

    let whole: Value =
        serde_json::from_str(&operator.succeeds(&format!("nodes show {name} --json"))).unwrap();
    assert_eq!(whole["details"]["revision"], json!("b03114"));
    assert_eq!(whole["details"]["memory_fitted_bytes"], json!(2_u64 << 30));
    assert_eq!(whole["sensors"]["card"]["maker"], json!("SanDisk"));

    for sensor in ["sys/class/hwmon", "sys/bus/platform/drivers"] {
        std::fs::remove_dir_all(node.join("machine").join(sensor)).unwrap();
    }
    demo.wait("its power supply to be called not measured", || {
        show().contains("not measured").then_some(())
    });
    let all = operator.succeeds("nodes");
    assert!(
        all.contains(&format!("Power supply not measured: {name}.")),
        "{all}"
    );

    let nobody = operator.does("nodes show pi-9");
    assert!(
        nobody.code != 0 && nobody.err.contains("node pi-9 not found"),
        "{nobody:?}"
    );
}
