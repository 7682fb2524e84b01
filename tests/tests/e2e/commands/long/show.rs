//! Tests that `bramble nodes show` prints the details found in a node's simulated `/proc` and `/sys` files.

use serde_json::{Value, json};
use tests::demo::{Demo, node_folders, write_machine_files};

use crate::commands::{
    operator::Operator,
    warnings::{HEALTHY, store_card_speed},
};

const THROTTLED: &str = "sys/bus/platform/drivers/raspberrypi-firmware/soc:firmware/get_throttled";

#[test]
fn show_command_prints_all_hardware_details_of_a_node() {
    let data = tempfile::tempdir().unwrap();
    let node = node_folders(data.path(), 1).remove(0);
    write_machine_files(&node, HEALTHY);
    write_machine_files(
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
    store_card_speed(&node, 4, 9);
    let demo = Demo::builder()
        .data(data.path())
        .nodes(1)
        .engine("process")
        .start();
    let operator = Operator::new();
    operator.log_in(&demo);
    let name = demo.node_names().remove(0);
    let show = || operator.succeeds(&format!("nodes show {name}"));

    let output = demo.wait("its sensors to be reported", || {
        let output = show();
        (output.contains("Power supply") && output.contains("Write latency")).then_some(output)
    });
    for line in [
        "version 1.4, revision b03114",
        "BCM2711, ",
        "2 GiB installed, ",
        "Idle functions",
        "OK",
        "full speed; throttled at some point since boot",
        "SanDisk SC32G, 29 GiB, manufactured 09/2023, serial number 0x12345678",
        "typically 4.0 ms for a small write, 9.0 ms for the slowest 1%",
    ] {
        assert!(output.contains(line), "no {line:?} in\n{output}");
    }

    write_machine_files(&node, &[(THROTTLED, "4\n")]);
    demo.wait("throttling to start", || {
        show().contains("currently throttled").then_some(())
    });
    write_machine_files(&node, &[(THROTTLED, "40000\n")]);
    let output = demo.wait("throttling to end", || {
        let output = show();
        output.contains("full speed; throttled ").then_some(output)
    });
    assert!(
        output.contains(" s ago"),
        "includes the time of the last occurrence: {output}"
    );

    let report: Value =
        serde_json::from_str(&operator.succeeds(&format!("nodes show {name} --json"))).unwrap();
    assert_eq!(report["details"]["revision"], json!("b03114"));
    assert_eq!(report["details"]["memory_fitted_bytes"], json!(2_u64 << 30));
    assert_eq!(report["sensors"]["card"]["maker"], json!("SanDisk"));

    for sensor in ["sys/class/hwmon", "sys/bus/platform/drivers"] {
        std::fs::remove_dir_all(node.join("machine").join(sensor)).unwrap();
    }
    demo.wait("the power supply to be reported as not measured", || {
        show().contains("not measured").then_some(())
    });
    let all = operator.succeeds("nodes");
    assert!(
        all.contains(&format!("Power supply not measured: {name}.")),
        "{all}"
    );

    let unknown = operator.run("nodes show pi-9");
    assert!(
        unknown.code != 0 && unknown.err.contains("node pi-9 not found"),
        "{unknown:?}"
    );
}
