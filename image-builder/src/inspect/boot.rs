//! Parses the names of the boot files from `config.txt` and `cmdline.txt`, without I/O.

use std::collections::BTreeSet;

/// Returns the folder that `config.txt` selects, such as `a/`, or an empty string.
pub(super) fn prefix(config: &str) -> &str {
    let mut lines = config.lines().rev();
    lines
        .find_map(|line| line.trim().strip_prefix("os_prefix="))
        .unwrap_or("")
}

/// Returns the names of the files with kernel command lines.
pub(super) fn command_lines(config: &str) -> BTreeSet<&str> {
    let named = config
        .lines()
        .filter_map(|line| line.trim().strip_prefix("cmdline="));
    named.chain(["cmdline.txt"]).collect()
}

/// Returns the files that `config.txt` tells the firmware to load, relative to its [`prefix`].
pub(super) fn loaded(config: &str) -> Vec<&str> {
    config
        .lines()
        .map(str::trim)
        .flat_map(|line| {
            let one = line
                .strip_prefix("kernel=")
                .or_else(|| line.strip_prefix("device_tree="));
            // `initramfs` takes a comma-separated list of files, followed by a load address.
            let several = line
                .strip_prefix("initramfs ")
                .and_then(|rest| rest.split_whitespace().next());
            one.into_iter()
                .chain(several.into_iter().flat_map(|all| all.split(',')))
        })
        .map(str::trim)
        // An empty value disables a file.
        .filter(|name| !name.is_empty())
        .collect()
}

/// Returns the root partition's PARTUUID in lower case, if the kernel command line has one.
pub(super) fn root(line: &str) -> Option<String> {
    let mut words = line.split_whitespace();
    words.find_map(|word| Some(word.strip_prefix("root=PARTUUID=")?.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boot_file_names_are_parsed_from_config_txt() {
        let config = "# kernel=old\nkernel=vmlinuz\ninitramfs a,b followkernel\n[pi2]\r\ndevice_tree=2.dtb\r\n[all]\ndevice_tree=\n\
                      kernel_address=0x8\ngpu_mem=16\n";
        assert_eq!(loaded(config), ["vmlinuz", "a", "b", "2.dtb"]);
    }

    #[test]
    fn root_partition_is_recognised_only_by_partuuid() {
        let named = "quiet root=PARTUUID=5049434C-02 ro\n";
        assert_eq!(root(named).as_deref(), Some("5049434c-02"));
        assert_eq!(root("root=/dev/mmcblk0p2"), None);
    }
}
