use fixtures::update::{PUBLIC_KEY, UpdateFile};

use super::*;

const SCRIPT: &str = "#!/bin/sh\necho bramble\n";

fn version(text: &str) -> Version {
    text.parse().unwrap()
}

fn node() -> (tempfile::TempDir, VersionStore) {
    let state = tempfile::tempdir().unwrap();
    fs::write(state.path().join("update.pub"), PUBLIC_KEY).unwrap();
    let key = UpdateKey::read(&state.path().join("update.pub"));
    let store = VersionStore::new(state.path(), key);
    (state, store)
}

/// Installs this version as an update.
fn install(store: &VersionStore, text: &str, update: u64) {
    let received = store.prepare_download(Some(0), false).unwrap();
    fs::write(&received, UpdateFile::new(text, SCRIPT).pack()).unwrap();
    assert_eq!(store.add_file(&received).unwrap(), version(text).into());
    store.install(version(text), update).unwrap();
}

/// Returns the installed version that would start on an SD card that came with 0.5.0. If that version is on trial, also
/// returns the version to roll back to.
fn next_start(store: &VersionStore) -> Option<(String, Option<String>)> {
    let chosen = store.choose(version("0.5.0"))?;
    assert!(chosen.program.exists());
    Some((
        chosen.version.to_string(),
        chosen.fallback.map(|version| version.to_string()),
    ))
}

fn on_trial(version: &str, before: &str) -> Option<(String, Option<String>)> {
    Some((version.to_owned(), Some(before.to_owned())))
}

fn good(version: &str) -> Option<(String, Option<String>)> {
    Some((version.to_owned(), None))
}

#[test]
fn update_is_rolled_back_after_three_failed_starts() {
    let (_state, store) = node();
    assert_eq!(next_start(&store), None);
    install(&store, "0.6.0", 7);
    for _ in 0..3 {
        assert_eq!(next_start(&store), on_trial("0.6.0", "0.5.0"));
    }
    assert_eq!(next_start(&store), None);
    assert!(
        store
            .problem(version("0.6.0"), 7)
            .unwrap()
            .starts_with("exited 3 times")
    );
    let problem = store.problem(version("0.6.0"), 7).unwrap();
    assert_eq!(problem.id().unwrap().id, "updates.trial-crashed");
    // A later update may install the same version again.
    assert_eq!(store.problem(version("0.6.0"), 8), None);
    install(&store, "0.6.0", 8);
    assert_eq!(next_start(&store), on_trial("0.6.0", "0.5.0"));
}

#[test]
fn failed_version_rolls_back_to_the_last_good_version() {
    let (_state, store) = node();
    install(&store, "0.6.0", 1);
    store.mark_good(version("0.6.0")).unwrap();
    install(&store, "0.7.0", 2);
    assert_eq!(next_start(&store), on_trial("0.7.0", "0.6.0"));
    store.abandon(version("0.7.0"), "heard no leader".into()).unwrap();
    assert_eq!(next_start(&store), good("0.6.0"));
    install(&store, "0.8.0", 3);
    store.mark_good(version("0.8.0")).unwrap();
    assert_eq!(next_start(&store), good("0.8.0"));
    assert!(!store.version_dir(version("0.6.0")).exists() && !store.file(version("0.7.0")).exists());
}

#[test]
fn update_is_removed_unless_newer_than_the_preinstalled_version() {
    let (_state, store) = node();
    install(&store, "0.6.0", 1);
    store.mark_good(version("0.6.0")).unwrap();
    assert_eq!(next_start(&store), good("0.6.0"));
    assert_eq!(store.choose(version("0.6.0")), None);
    assert!(!store.version_dir(version("0.6.0")).exists());
}

#[test]
fn corrupt_version_is_reinstalled_from_its_update_file() {
    let (_state, store) = node();
    install(&store, "0.6.0", 1);
    store.mark_good(version("0.6.0")).unwrap();
    let damage = || {
        let program = store.version_dir(version("0.6.0")).join("bramble");
        fs::write(program, "#!/bin/sh\necho Bramble\n").unwrap();
    };
    damage();
    assert_eq!(
        next_start(&store),
        good("0.6.0"),
        "the version should be restored from its update file"
    );
    damage();
    fs::write(store.file(version("0.6.0")), "damaged as well").unwrap();
    assert_eq!(next_start(&store), None);
    assert!(!store.version_dir(version("0.6.0")).exists());
    install(&store, "0.6.0", 1);
    assert_eq!(next_start(&store), on_trial("0.6.0", "0.5.0"));
}

#[test]
fn damaged_update_record_restarts_the_trial_period() {
    let (_state, store) = node();
    install(&store, "0.6.0", 1);
    store.mark_good(version("0.6.0")).unwrap();
    let file = store.version_dir(version("0.6.0")).join("trial");
    let mut trial = fs::read(&file).unwrap();
    *trial.last_mut().unwrap() ^= 1;
    fs::write(&file, trial).unwrap();
    assert_eq!(next_start(&store), on_trial("0.6.0", "0.5.0"));
    store.mark_good(version("0.6.0")).unwrap();
    assert_eq!(next_start(&store), good("0.6.0"));
}

#[test]
fn partial_files_from_a_power_cut_are_ignored() {
    let (_state, store) = node();
    install(&store, "0.6.0", 1);
    let partial = store.folder.join(".new/builtin");
    fs::create_dir_all(&partial).unwrap();
    fs::write(partial.join("functions"), "half of").unwrap();
    fs::create_dir(store.version_dir(version("0.9.0"))).unwrap();
    fs::write(store.prepare_download(Some(0), false).unwrap(), "half of").unwrap();
    assert_eq!(next_start(&store), on_trial("0.6.0", "0.5.0"));
    assert!(!partial.exists() && !store.prepare_download(Some(0), false).unwrap().exists());
    install(&store, "0.7.0", 2);
    assert_eq!(next_start(&store), on_trial("0.7.0", "0.5.0"));
}

#[test]
fn incompatible_program_is_rejected_during_installation() {
    let (_state, store) = node();
    let received = store.prepare_download(Some(0), false).unwrap();
    let script = "#!/bin/sh\necho 'version GLIBC_2.99 not found' >&2\nexit 1\n";
    fs::write(&received, UpdateFile::new("0.6.0", script).pack()).unwrap();
    store.add_file(&received).unwrap();
    let error = store.install(version("0.6.0"), 1).unwrap_err().to_string();
    assert!(error.ends_with("GLIBC_2.99 not found"), "{error}");
    assert!(
        !store.folder.join(STAGING_DIR).exists(),
        "the unpacked files should be removed"
    );
    assert_eq!(next_start(&store), None);
}

#[test]
fn an_update_is_rejected_with_a_reason_if_the_card_lacks_space() {
    let mb = |mb: u64| mb << 20;
    assert!(check_space(Some(mb(60)), false, mb(120)).is_ok());
    let error = check_space(Some(mb(60)), false, mb(119)).unwrap_err().to_string();
    assert!(
        error.contains("120 MB are needed, but only 119 MB are free"),
        "{error}"
    );
    assert!(
        check_space(None, false, mb(511)).is_err(),
        "a file of unknown size may be large"
    );
    assert!(check_space(None, false, mb(512)).is_ok());
    assert!(check_space(Some(mb(350)), true, mb(605)).is_err());
    assert!(check_space(Some(mb(350)), true, mb(606)).is_ok());
}

#[test]
fn usb_stick_scan_finds_the_newest_trusted_update() {
    let (state, store) = node();
    let put = |name: &str, file: &UpdateFile| fs::write(state.path().join(name), file.pack()).unwrap();
    put("a.update", &UpdateFile::new("0.6.0", SCRIPT));
    put("b.update", &UpdateFile::new("0.10.0", SCRIPT));
    put("c.update", &UpdateFile::new("0.11.0", SCRIPT).signed_by_another());
    let (found, path) = updates_in(state.path(), &store.key).pop_last().unwrap();
    assert_eq!(
        (found, path),
        (version("0.10.0").into(), state.path().join("b.update"))
    );
}

#[test]
fn version_check_times_out_if_the_program_hangs() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("bramble");
    replace(&program, 0o700, |file| {
        file.write_all(b"#!/bin/sh\nexec sleep 600\n")
    })
    .unwrap();
    let output = run_version_check(&program, Duration::from_millis(50));
    assert_eq!(output.unwrap_err().kind(), io::ErrorKind::TimedOut);
}

#[test]
fn new_system_update_replaces_only_the_previous_system_update() {
    let (_state, versions) = node();
    install(&versions, "0.6.0", 1);
    let store = |text: &str| {
        let received = versions.prepare_download(Some(0), true).unwrap();
        assert_eq!(updates_in(&versions.folder, &versions.key).len(), 1);
        fs::write(&received, UpdateFile::system(text, "arm64", "root").pack()).unwrap();
        versions.add_file(&received).unwrap()
    };
    store("0.7.0");
    let newest = store("0.8.0");
    let stored: Vec<_> = updates_in(&versions.folder, &versions.key).into_keys().collect();
    assert_eq!(stored, [version("0.6.0").into(), newest]);
}

#[test]
fn older_program_is_kept_while_a_system_update_can_be_rolled_back() {
    let (state, store) = node();
    install(&store, "0.6.0", 1);
    store.mark_good(version("0.6.0")).unwrap();
    let status = r#"{"v":1,"body":{"version":"0.5.0","architecture":"arm64","trial":{"version":"0.6.0","program":"0.6.0"}}}"#;
    fs::create_dir_all(state.path().join("run/bramble-system")).unwrap();
    fs::write(state.path().join("run/bramble-system/status"), status).unwrap();

    assert_eq!(
        store.clone().on_machine(state.path()).choose(version("0.6.0")),
        None
    );

    assert_eq!(next_start(&store), good("0.6.0"));
}

/// Cards keep their original program, which counts the starts and reads the verdict. This format must never change.
#[test]
fn original_program_of_any_card_shares_the_trial_record() {
    let (state, store) = node();
    install(&store, "2.0.0", 7);
    let path = state.path().join("program/2.0.0/trial");
    fs::write(&path, r#"{"v":1,"body":{"update":7,"starts":1,"is_good":false}}"#).unwrap();
    let read = || serde_json::from_slice::<serde_json::Value>(&fs::read(&path).unwrap()).unwrap();

    store.mark_good(version("2.0.0")).unwrap();
    let passed = read();
    store.abandon(version("2.0.0"), "was too slow".into()).unwrap();

    assert_eq!(passed["v"], 1);
    assert_eq!(
        passed["body"],
        serde_json::json!({"update": 7, "starts": 1, "is_good": true})
    );
    assert_eq!(read()["body"]["problem"], "was too slow");
}
