//! Tests passing secrets in environment variables. Other users cannot see such variables, but a variable may be left
//! over from an earlier run.

use std::{ffi::OsStr, os::unix::ffi::OsStrExt};

use crate::class::{command, customise, expect_failure, expect_success, folder, line, read_settings};

#[test]
fn secrets_may_come_from_the_environment() {
    let folder = folder();
    let output = command(&folder, "bramble.img --out class.img --access-point Class")
        .env("BRAMBLE_ACCESS_POINT_PASSWORD", "otter-paper")
        .env("BRAMBLE_JOIN_KEY", "otter paper violet engine soup")
        .output()
        .unwrap();
    expect_success(&output);
    let text = read_settings(&folder, "class.img");
    assert_eq!(
        line(&text, "join_key"),
        "join_key = \"otter paper violet engine soup\""
    );
    assert!(line(&text, "access_point").contains("otter-paper"));

    // Leftover password variables are ignored when no network is requested.
    let output = command(&folder, "bramble.img --out other.img --like class.img")
        .env("BRAMBLE_WIFI_PASSWORD", "violet-engine")
        .env("BRAMBLE_ACCESS_POINT_PASSWORD", "violet-engine")
        .output()
        .unwrap();
    expect_success(&output);
    assert_eq!(read_settings(&folder, "other.img"), text);
}

#[test]
fn join_key_variable_does_not_replace_an_existing_key() {
    let folder = folder();
    expect_success(&customise(&folder, "bramble.img --out class.img"));
    let before = read_settings(&folder, "class.img");
    let with_key = |args: &str| {
        command(&folder, args)
            .env("BRAMBLE_JOIN_KEY", "otter paper violet engine soup")
            .output()
            .unwrap()
    };
    for args in [
        "bramble.img --out other.img --like class.img",
        "class.img --out class.img",
    ] {
        let stderr = expect_failure(&with_key(args));
        assert!(stderr.contains("unset BRAMBLE_JOIN_KEY"), "{stderr}");
        assert_eq!(read_settings(&folder, "class.img"), before);
    }
    // If the image has no key yet, the command uses the variable and reports doing so.
    let stderr = expect_success(&with_key("bramble.img --out mine.img"));
    assert!(stderr.contains("join key: from BRAMBLE_JOIN_KEY\n"), "{stderr}");
    expect_success(&with_key("mine.img --out mine.img"));
    // The `--join-key` option does replace the key, because it cannot be left over by accident.
    expect_success(&with_key(
        "mine.img --out mine.img --join-key five-other-random-words-here",
    ));
    assert!(line(&read_settings(&folder, "mine.img"), "join_key").contains("five-other"));
}

#[test]
fn wifi_network_without_a_password_is_reported_as_open() {
    let folder = folder();
    let open = "School will be joined as an open network because no password was given (BRAMBLE_WIFI_PASSWORD is not set)";
    let stderr = expect_success(&customise(&folder, "bramble.img --out a.img --wifi School"));
    assert!(stderr.contains(open), "{stderr}");
    for args in [
        "bramble.img --out b.img --wifi School --wifi-password correct-horse",
        "bramble.img --out c.img --like b.img --wifi School",
        "bramble.img --out d.img",
    ] {
        let stderr = expect_success(&customise(&folder, args));
        assert!(!stderr.contains("open network"), "{args}: {stderr}");
    }
}

#[test]
fn non_utf8_password_is_refused() {
    let folder = folder();
    let output = command(&folder, "bramble.img --out class.img --wifi School")
        .env("BRAMBLE_WIFI_PASSWORD", OsStr::from_bytes(b"K\xe4sebrot"))
        .output()
        .unwrap();
    let stderr = expect_failure(&output);
    assert!(
        stderr.contains("BRAMBLE_WIFI_PASSWORD") && stderr.contains("UTF-8"),
        "{stderr}"
    );
    assert!(!folder.path().join("class.img").exists());
}
