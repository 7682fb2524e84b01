//! Creates the device tree for the Pi 2 B v1.2, which is a Pi 2 B board with a Pi 3 B processor. Debian's 64-bit kernel
//! has no tree for this model, so this module modifies the Pi 3 B's tree. The modifications are taken from Debian's
//! 32-bit tree for the Pi 2 B.

/// The lines for `config.txt`. Without them, the firmware looks for the tree under another name.
pub(super) const CONFIG: &str = "[pi2]\ndevice_tree=bcm2837-rpi-2-b.dtb\n[all]\n";

/// A script that creates the device tree in the folder `$1`. A Pi 2 B has no Wi-Fi or Bluetooth. It also lacks the Pi 3
/// B's GPIO expander, so it detects a screen on pin 46 and drives its LED on pin 47.
pub(super) const SCRIPT: &str = r#"set -e
tree="$1/bcm2837-rpi-2-b.dtb"
cp "$1/bcm2837-rpi-3-b.dtb" "$tree"
fdtput -t s "$tree" / model "Raspberry Pi 2 Model B Rev 1.2"
fdtput -t s "$tree" / compatible raspberrypi,2-model-b brcm,bcm2837
for missing in /soc/serial@7e201000 /soc/mmc@7e300000 /soc/firmware/gpio /wifi-pwrseq; do
  fdtput -t s "$tree" "$missing" status disabled
done
pins=$(fdtget -t x "$tree" /soc/gpio@7e200000 phandle)
fdtput -t x "$tree" /leds/led-act gpios "$pins" 2f 0
fdtput -t x "$tree" /soc/hdmi@7e902000 hpd-gpios "$pins" 2e 1
"#;

#[cfg(test)]
mod tests {
    use std::{
        fs,
        io::Write as _,
        path::Path,
        process::{Command, Stdio},
    };

    use super::*;
    use crate::arch::PI_2_B_TREE;

    /// The relevant part of a Pi 3 B's device tree.
    const PI_3_B_TREE: &str = r#"/dts-v1/; / {
        model = "Raspberry Pi 3 Model B"; compatible = "raspberrypi,3-model-b", "brcm,bcm2837";
        leds { led-act { gpios = <&more 2 0>; }; led-pwr { gpios = <&pins 35 0>; }; };
        wifi-pwrseq { reset-gpios = <&more 1 1>; };
        soc {
            pins: gpio@7e200000 { gpio-controller; };
            serial@7e201000 { status = "okay"; };
            mmc@7e300000 { status = "okay"; };
            mmc@7e202000 { status = "okay"; };
            hdmi@7e902000 { hpd-gpios = <&more 4 1>; };
            firmware { more: gpio { status = "okay"; }; };
        };
    };"#;

    fn compile(source: &str, tree: &Path) {
        let mut dtc = Command::new("dtc")
            .args(["-q", "-O", "dtb", "-o"])
            .arg(tree)
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        dtc.stdin.take().unwrap().write_all(source.as_bytes()).unwrap();
        assert!(dtc.wait().unwrap().success());
    }

    fn get(tree: &Path, node: &str, property: &str) -> String {
        let kind = match property {
            "gpios" | "hpd-gpios" | "phandle" => "i",
            _ => "s",
        };
        let output = Command::new("fdtget")
            .args(["-t", kind])
            .arg(tree)
            .args([node, property])
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[test]
    #[ignore = "needs device-tree-compiler; `make test` runs it"]
    fn pi_2b_device_tree_is_derived_from_the_pi_3b_tree() {
        let root = tempfile::tempdir().unwrap();
        let boot = root.path().join("boot/firmware");
        fs::create_dir_all(&boot).unwrap();
        compile(PI_3_B_TREE, &boot.join("bcm2837-rpi-3-b.dtb"));
        let status = Command::new("sh")
            .args(["-c", SCRIPT, "sh"])
            .arg(&boot)
            .status()
            .unwrap();
        assert!(status.success());
        let tree = boot.join(PI_2_B_TREE);
        assert_eq!(get(&tree, "/", "model"), "Raspberry Pi 2 Model B Rev 1.2");
        assert_eq!(
            get(&tree, "/", "compatible"),
            "raspberrypi,2-model-b brcm,bcm2837"
        );
        let pins = get(&tree, "/soc/gpio@7e200000", "phandle");
        assert_eq!(get(&tree, "/leds/led-act", "gpios"), format!("{pins} 47 0"));
        assert_eq!(
            get(&tree, "/soc/hdmi@7e902000", "hpd-gpios"),
            format!("{pins} 46 1")
        );
        assert_eq!(get(&tree, "/soc/mmc@7e300000", "status"), "disabled");
        assert_eq!(get(&tree, "/soc/serial@7e201000", "status"), "disabled");
        assert_eq!(
            get(&tree, "/soc/mmc@7e202000", "status"),
            "okay",
            "the SD card controller must stay enabled"
        );
        assert!(CONFIG.contains(&format!("device_tree={PI_2_B_TREE}\n")));
    }
}
