//! `bramble-image customise`, which writes the settings of a class into an image.

use std::{
    fs,
    fs::{File, Permissions},
    os::unix::fs::{MetadataExt, PermissionsExt, symlink},
    path::Path,
};

use image_builder::{
    arch::Arch,
    layout, overlay,
    release::{self, ImageInfo},
};
use tempfile::TempDir;

use crate::class::{
    customise, expect_failure, expect_success, files, fill, folder, image, image_with, line, names,
    read_settings,
};

#[test]
fn image_is_changed_in_place_if_output_is_the_same_file() {
    for other in ["./bramble.img", "../FOLDER/bramble.img", "link.img", "hard.img"] {
        let folder = folder();
        symlink("bramble.img", folder.path().join("link.img")).unwrap();
        fs::hard_link(folder.path().join("bramble.img"), folder.path().join("hard.img")).unwrap();
        let length = fs::metadata(folder.path().join("bramble.img")).unwrap().len();
        let name = folder.path().file_name().unwrap().to_str().unwrap();
        let other = other.replace("FOLDER", name);
        expect_success(&customise(
            &folder,
            &format!("bramble.img --out {other} --bramble class-4b"),
        ));
        assert_eq!(
            fs::metadata(folder.path().join("bramble.img")).unwrap().len(),
            length
        );
        assert!(
            read_settings(&folder, "bramble.img").contains("class-4b"),
            "{other}"
        );
    }
}

#[test]
fn customising_again_changes_only_the_given_settings() {
    let folder = folder();
    expect_success(&customise(
        &folder,
        "bramble.img --out class.img --bramble class-4b --wifi School --wifi-password correct-horse --country GB --light gpio:17",
    ));
    let before = read_settings(&folder, "class.img");
    expect_success(&customise(
        &folder,
        "class.img --out class.img --time-zone Europe/London",
    ));
    let after = read_settings(&folder, "class.img");
    for key in [
        "bramble",
        "join_key",
        "first_visit_code",
        "light",
        "wifi",
        "country",
    ] {
        assert!(!line(&before, key).is_empty(), "{before}");
        assert_eq!(line(&before, key), line(&after, key));
    }
    assert_eq!(line(&after, "time_zone"), "time_zone = \"Europe/London\"");

    // A new way to sign in replaces the old one.
    fs::write(folder.path().join("password"), "correct horse\n").unwrap();
    expect_success(&customise(
        &folder,
        "class.img --out class.img --admin-password-file password",
    ));
    let after = read_settings(&folder, "class.img");
    assert!(line(&after, "first_visit_code").is_empty() && !line(&after, "admin_password_hash").is_empty());

    expect_success(&customise(&folder, "class.img --out class.img --anew"));
    let reset = read_settings(&folder, "class.img");
    assert_ne!(line(&before, "join_key"), line(&reset, "join_key"));
    assert!(line(&reset, "wifi").is_empty() && line(&reset, "admin_password_hash").is_empty());
}

#[test]
fn invalid_settings_on_the_image_are_not_discarded_silently() {
    let folder = folder();
    image(
        &folder.path().join("hand.img"),
        "brambel = \"class-4b\"\n# mine\nlight = \"gpio:17\"\n",
    );
    let stderr = expect_failure(&customise(&folder, "hand.img --out hand.img"));
    assert!(
        stderr.contains("line 1") && stderr.contains("`bramble`") && stderr.contains("--anew"),
        "{stderr}"
    );
    assert!(read_settings(&folder, "hand.img").contains("# mine"));
    expect_success(&customise(&folder, "hand.img --out hand.img --anew"));

    image(&folder.path().join("good.img"), "# mine\nlight = \"gpio:17\"\n");
    let stderr = expect_success(&customise(&folder, "good.img --out good.img"));
    assert!(stderr.contains("comments"), "{stderr}");
    assert_eq!(
        line(&read_settings(&folder, "good.img"), "light"),
        "light = [\"gpio:17\"]"
    );
    // Losing the builder's own comments needs no warning.
    assert!(!expect_success(&customise(&folder, "bramble.img --out bramble.img")).contains("comments"));
}

#[test]
fn settings_can_be_copied_from_another_image() {
    let folder = folder();
    image(&folder.path().join("armhf.img"), &overlay::settings());
    let stderr = expect_success(&customise(
        &folder,
        "bramble.img --out one.img --bramble class-4b --access-point Class --access-point-password otter-paper",
    ));
    assert!(stderr.contains("--like one.img --wifi 'Class'"), "{stderr}");
    expect_success(&customise(
        &folder,
        "armhf.img --out two.img --like one.img --wifi Class",
    ));
    let (one, two) = (
        read_settings(&folder, "one.img"),
        read_settings(&folder, "two.img"),
    );
    for key in ["bramble", "join_key", "first_visit_code"] {
        assert_eq!(line(&one, key), line(&two, key));
    }
    // The second image joins the first image's Wi-Fi network instead of creating it, and reuses the password.
    assert_eq!(line(&two, "access_point"), "");
    assert_eq!(
        line(&two, "wifi"),
        "wifi = [{ ssid = \"Class\", password = \"otter-paper\" }]"
    );

    let stderr = expect_failure(&customise(
        &folder,
        "bramble.img --out three.img --like armhf.img",
    ));
    assert!(stderr.contains("has no join key"), "{stderr}");
}

#[test]
fn files_with_secrets_are_readable_only_by_their_owner() {
    let folder = folder();
    let mode = |name: &str| fs::metadata(folder.path().join(name)).unwrap().mode() & 0o777;
    fs::set_permissions(folder.path().join("bramble.img"), Permissions::from_mode(0o444)).unwrap();
    expect_success(&customise(&folder, "bramble.img --out class.img"));
    assert_eq!((mode("class.img"), mode("class.svg")), (0o600, 0o600));
    assert_eq!(mode("bramble.img"), 0o444);
    fs::set_permissions(folder.path().join("bramble.img"), Permissions::from_mode(0o644)).unwrap();
    expect_success(&customise(&folder, "bramble.img --out bramble.img"));
    assert_eq!(mode("bramble.img"), 0o600);
}

#[test]
fn customised_copy_is_sparse() {
    let folder = folder();
    expect_success(&customise(&folder, "bramble.img --out class.img"));
    let (from, to) = ("bramble.img", "class.img");
    let [from, to] = [from, to].map(|name| fs::metadata(folder.path().join(name)).unwrap());
    assert_eq!(from.len(), to.len());
    assert!(
        to.blocks() * 512 < 20 * layout::MIB,
        "{} MiB",
        to.blocks() * 512 / layout::MIB
    );
}

#[test]
fn existing_files_are_overwritten_only_with_force() {
    let folder = folder();
    fs::write(folder.path().join("other.img"), "somebody's").unwrap();
    let stderr = expect_failure(&customise(&folder, "bramble.img --out other.img"));
    assert!(stderr.contains("--force"), "{stderr}");
    assert_eq!(fs::read(folder.path().join("other.img")).unwrap(), b"somebody's");
    expect_success(&customise(&folder, "bramble.img --out other.img --force"));
    assert!(read_settings(&folder, "other.img").contains("join_key"));

    fs::write(folder.path().join("notes.svg"), "my drawing").unwrap();
    let stderr = expect_failure(&customise(&folder, "bramble.img --out notes.img"));
    assert!(stderr.contains("notes.svg"), "{stderr}");
    assert!(!folder.path().join("notes.img").exists());
}

#[test]
fn invalid_file_names_are_refused_before_anything_is_copied() {
    let folder = folder();
    fs::copy(folder.path().join("bramble.img"), folder.path().join("odd.svg")).unwrap();
    let before = names(&folder);
    for (args, hint) in [
        ("bramble.img --out class.img.xz", "class.img"),
        ("bramble.img --out class.svg", ".img"),
        ("odd.svg --out odd.img", "odd.svg"),
        ("bramble.img --out .", "folder"),
        ("bramble.img --out /dev/null", "bramble-image"),
        ("bramble.img --out no/such/class.img", "no/such"),
    ] {
        let stderr = expect_failure(&customise(&folder, args));
        assert!(stderr.contains(hint), "{args}: {stderr}");
        assert_eq!(names(&folder), before, "{args}");
    }
}

#[test]
fn failed_customisation_leaves_no_files_behind() {
    let folder = folder();
    // Fill the boot partition, so that there is no room for settings.
    fill(&folder, "bramble.img", 0);
    let before = names(&folder);
    expect_failure(&customise(&folder, "bramble.img --out class.img"));
    assert_eq!(names(&folder), before);
}

#[test]
fn leftover_partial_image_is_removed_unless_it_is_locked() {
    let folder = folder();
    let part = folder.path().join(".class.img.part");
    fs::write(&part, "secrets of last time").unwrap();
    fs::set_permissions(&part, Permissions::from_mode(0o644)).unwrap();
    let other = File::open(&part).unwrap();
    other.lock().unwrap();
    let stderr = expect_failure(&customise(&folder, "bramble.img --out class.img"));
    assert!(
        stderr.contains("class.img is being written by another program"),
        "{stderr}"
    );
    assert_eq!(fs::read(&part).unwrap(), b"secrets of last time");
    drop(other);
    expect_success(&customise(&folder, "bramble.img --out class.img"));
    assert_eq!(names(&folder), ["bramble.img", "class.img", "class.svg"]);
    assert!(read_settings(&folder, "class.img").contains("join_key"));
    let mode = fs::metadata(folder.path().join("class.img")).unwrap().mode();
    assert_eq!(mode & 0o777, 0o600);
}

#[test]
fn settings_saved_with_a_txt_extension_keep_their_join_key() {
    let folder = folder();
    let text = "bramble = ‘class-4b’\njoin_key = \"otter paper violet engine soup\"\n";
    image_with(&folder.path().join("txt.img"), &[("bramble.toml.txt", text)]);
    expect_success(&customise(&folder, "txt.img --out txt.img --country GB"));
    let after = read_settings(&folder, "txt.img");
    assert_eq!(line(&after, "bramble"), "bramble = \"class-4b\"");
    assert_eq!(
        line(&after, "join_key"),
        "join_key = \"otter paper violet engine soup\""
    );
    // The misnamed file is removed, so that it cannot contradict the new settings.
    assert_eq!(
        files(&folder, "txt.img"),
        ["bramble-example.toml", "bramble.toml"]
    );

    // If bramble.toml also exists, the misnamed file is left alone, because a Pi ignores it.
    image_with(
        &folder.path().join("both.img"),
        &[
            ("bramble.toml", "bramble = \"garden\"\n"),
            ("bramble.toml.txt", text),
        ],
    );
    expect_success(&customise(&folder, "both.img --out both.img"));
    assert_eq!(
        line(&read_settings(&folder, "both.img"), "bramble"),
        "bramble = \"garden\""
    );
    assert!(files(&folder, "both.img").contains(&"bramble.toml.txt".to_owned()));

    let long = "#".repeat(100_000);
    image_with(&folder.path().join("long.img"), &[("bramble.toml.txt", &long)]);
    let stderr = expect_failure(&customise(&folder, "long.img --out long.img"));
    assert!(stderr.contains("larger than 64 KiB"), "{stderr}");
}

#[test]
fn password_of_a_known_network_is_reused() {
    let folder = folder();
    expect_success(&customise(
        &folder,
        "bramble.img --out first.img --access-point Class --access-point-password otter-paper",
    ));
    let access_point = line(&read_settings(&folder, "first.img"), "access_point");
    expect_success(&customise(
        &folder,
        "first.img --out first.img --access-point Class",
    ));
    assert_eq!(
        line(&read_settings(&folder, "first.img"), "access_point"),
        access_point
    );
    expect_success(&customise(
        &folder,
        "bramble.img --out joins.img --like first.img --wifi Class",
    ));
    expect_success(&customise(
        &folder,
        "bramble.img --out second.img --like joins.img --access-point Class",
    ));
    assert_eq!(
        line(&read_settings(&folder, "second.img"), "access_point"),
        access_point
    );
}

/// Returns the Imager manifest that `build` would write for the image `name`.
fn manifest(folder: &TempDir, base: Option<&str>, name: &str) -> String {
    let info = ImageInfo {
        date: api::Timestamp::default(),
        arch: Arch::Arm64,
        version: "0.1.0".to_owned(),
        url: release::url(base, &folder.path().join(name)).unwrap(),
        icon: "file:///icon.svg".to_owned(),
        image: (1024, "a".to_owned()),
        download: (512, "b".to_owned()),
    };
    release::manifest(&info).to_string()
}

#[test]
fn outdated_checksums_are_removed_and_reported() {
    for base in [None, Some("https://school.example/pi")] {
        let folder = folder();
        let xz_manifest = manifest(&folder, base, "bramble.img.xz");
        for (name, text) in [
            ("bramble.img.sha256", "sum"),
            ("bramble.img.bmap", "map"),
            ("bramble.img.xz.sha256", "of the packed one"),
            ("bramble.img.rpi-imager-manifest", &xz_manifest),
            ("bramble.img.json", &xz_manifest),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let stderr = expect_success(&customise(&folder, "bramble.img --out bramble.img"));
        assert!(
            stderr.contains("bramble.img.sha256") && stderr.contains("bramble.img.bmap"),
            "{stderr}"
        );
        assert_eq!(
            names(&folder),
            [
                "bramble.img",
                "bramble.img.json",
                "bramble.img.rpi-imager-manifest",
                "bramble.img.xz.sha256",
                "bramble.svg"
            ]
        );
        let manifests = ["bramble.img.rpi-imager-manifest", "bramble.img.json"];
        for name in manifests {
            let image_manifest = manifest(&folder, base, "bramble.img");
            fs::write(folder.path().join(name), image_manifest).unwrap();
        }
        let stderr = expect_success(&customise(&folder, "bramble.img --out bramble.img"));
        for name in manifests {
            assert!(!folder.path().join(name).exists(), "{name}");
            assert!(
                stderr.contains(&format!("{name}, which described the previous image")),
                "{stderr}"
            );
        }
    }
}

#[test]
fn invalid_options_are_refused_and_nothing_is_written() {
    let folder = folder();
    fs::write(folder.path().join("remarks.pub"), "# keys of the class\n\n").unwrap();
    fs::write(folder.path().join("half.pub"), "ssh-ed25519 notbase64!!!\n").unwrap();
    let before = names(&folder);
    for (args, hint) in [
        ("--light nonsense", "unknown light"),
        ("--country XX", "country"),
        ("--country UK", "the United Kingdom is GB"),
        ("--country England", "two letters"),
        ("--wifi-password correct-horse", "--wifi"),
        ("--access-point-password correct-horse", "--access-point"),
        ("--access-point Class", "password"),
        ("--ssh-keys remarks.pub", "no key"),
        ("--ssh-keys half.pub", ".pub file"),
        ("--portal localhost", "localhost"),
        ("--bramble LocalHost", "localhost"),
        ("--time-zone ../../etc/passwd", "Europe/London"),
    ] {
        let stderr = expect_failure(&customise(
            &folder,
            &format!("bramble.img --out class.img {args}"),
        ));
        assert!(stderr.contains(hint), "{args}: {stderr}");
        assert_eq!(names(&folder), before, "{args}");
    }
    if Path::new("/usr/share/zoneinfo/Europe/London").exists() {
        let stderr = expect_failure(&customise(
            &folder,
            "bramble.img --out class.img --time-zone Europe/Lundon",
        ));
        assert!(stderr.contains("Europe/Lundon"), "{stderr}");
    }
}

#[test]
fn ssh_key_file_saved_on_windows_is_accepted() {
    let folder = folder();
    let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIK6bDBEguIbC1Z3HuVD+EJJO/k9lGuxifmHL/jPp1sfp";
    let keys = format!("\u{feff}# home\r\n{key} teacher\r\nno-port-forwarding {key}\r\n");
    fs::write(folder.path().join("keys.pub"), keys).unwrap();
    expect_success(&customise(
        &folder,
        "bramble.img --out class.img --ssh-keys keys.pub",
    ));
    assert_eq!(
        line(&read_settings(&folder, "class.img"), "ssh_keys"),
        format!("ssh_keys = [\"{key} teacher\", \"no-port-forwarding {key}\"]")
    );
}

#[test]
fn bramble_name_is_shown_in_lower_case_everywhere() {
    let folder = folder();
    let stderr = expect_success(&customise(
        &folder,
        "bramble.img --out class.img --bramble CLASS-4B",
    ));
    assert!(
        stderr.contains("http://class-4b.local/") && !stderr.contains("CLASS"),
        "{stderr}"
    );
    let card = fs::read_to_string(folder.path().join("class.svg")).unwrap();
    assert!(card.contains(">http://class-4b.local/<") && !card.contains("CLASS"));
}

#[test]
fn update_key_is_stored_only_if_it_is_a_public_key() {
    let public = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA6kpsY+KcUgq+9VB7Ey7F+ZVHdq6+vnuSQh7qaRRG0iw=\n\
                  -----END PUBLIC KEY-----\n";
    let folder = folder();
    fs::write(folder.path().join("key.pub"), public).unwrap();
    expect_success(&customise(
        &folder,
        "bramble.img --out class.img --update-key key.pub",
    ));
    expect_success(&customise(
        &folder,
        "bramble.img --out other.img --like class.img",
    ));
    for name in ["class.img", "other.img"] {
        let image = image_builder::inspect::Image::open(&folder.path().join(name), false).unwrap();
        assert_eq!(
            image.fat().unwrap().read("update.pub").unwrap(),
            public.as_bytes()
        );
    }

    let private = public.replace("PUBLIC", "PRIVATE");
    for text in ["hello".to_owned(), format!("{public}{private}"), private] {
        fs::write(folder.path().join("key.pub"), text).unwrap();
        let output = customise(&folder, "bramble.img --out wrong.img --update-key key.pub");
        assert!(String::from_utf8_lossy(&output.stderr).contains("Ed25519 public key"));
        assert!(!folder.path().join("wrong.img").exists());
    }
}

mod long {
    use super::*;

    #[test]
    fn existing_settings_are_kept_if_the_boot_partition_is_full() {
        let original = "bramble = \"class-4b\"\njoin_key = \"otter paper violet engine soup\"\n";
        // Try with no free space, then with just enough for the example file.
        for left in [0, overlay::settings().len().next_multiple_of(1024)] {
            let folder = folder();
            image(&folder.path().join("mine.img"), original);
            fill(&folder, "mine.img", left);
            let stderr = expect_failure(&customise(&folder, "mine.img --out mine.img --country GB"));
            assert!(
                stderr.contains("cannot write the settings to the first partition"),
                "{stderr}"
            );
            assert_eq!(read_settings(&folder, "mine.img"), original);
            let remaining = files(&folder, "mine.img");
            assert!(
                !remaining.iter().any(|name| name.contains("new")),
                "{remaining:?}"
            );
            assert_eq!(remaining.len(), if left == 0 { 2 } else { 3 }, "{remaining:?}");
        }
    }
}
