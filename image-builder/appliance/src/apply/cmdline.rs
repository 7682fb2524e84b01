//! Warns about kernel options that the firmware does not read.
//!
//! Most Raspberry Pi guides say to edit `cmdline.txt` in the card's root folder, but a card with A/B system slots uses
//! a separate `cmdline.txt` in each slot's folder.

use super::CardInput;

/// The files that [`ignored`] examines.
pub(super) const NAMES: [&str; 2] = ["config.txt", "cmdline.txt"];

/// The prefixes of the kernel options that Raspberry Pi Imager adds. They need no warning, because Imager writes the
/// same settings to other files too.
const IMAGER: [&str; 4] = [
    "systemd.run",
    "systemd.unit=kernel-command-line.target",
    "cfg80211.ieee80211_regdom=",
    "ds=nocloud",
];

/// Returns a complaint if the card has system slots and a user has written options to the wrong `cmdline.txt`.
pub(super) fn ignored(input: &CardInput) -> Option<String> {
    let [config, options] =
        NAMES.map(|name| input.files.get(name).map(|bytes| String::from_utf8_lossy(bytes)));
    let (config, options) = (config?, options?);
    let folder = config
        .lines()
        .find_map(|line| line.strip_prefix("os_prefix="))?
        .trim();
    let is_from_imager = |option: &str| IMAGER.iter().any(|prefix| option.starts_with(prefix));
    (!folder.is_empty() && !options.split_whitespace().all(is_from_imager)).then(|| {
        format!(
            "cmdline.txt is not read on this card: move its options to the end of the line in {folder}cmdline.txt \
             (Pi 5: {folder}cmdline-pi5.txt), and delete it"
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::apply::{CardInput, read};

    fn complaints(config: &str, options: &str) -> Vec<String> {
        let files = [("config.txt", config), ("cmdline.txt", options)];
        let found = CardInput {
            files: files.map(|(name, text)| (name.to_owned(), text.into())).into(),
            ..CardInput::default()
        };
        read(&found).complaints
    }

    #[test]
    fn options_in_the_wrong_cmdline_txt_are_reported() {
        let [complaint] = &complaints("arm_64bit=1\r\nos_prefix=b/\r\n", "usbcore.autosuspend=-1\n")[..]
        else {
            panic!("expected one complaint");
        };
        assert!(complaint.contains(" b/cmdline.txt "), "{complaint}");
    }

    #[test]
    fn no_warning_for_imager_options_or_cards_without_system_slots() {
        let imager = " cfg80211.ieee80211_regdom=GB systemd.run=/boot/firstrun.sh systemd.run_success_action=reboot \
                      systemd.unit=kernel-command-line.target";
        assert_eq!(complaints("os_prefix=a/\n", imager), [""; 0]);
        assert_eq!(complaints("arm_64bit=1\n", "root=/dev/mmcblk0p2 quiet"), [""; 0]);
    }
}
