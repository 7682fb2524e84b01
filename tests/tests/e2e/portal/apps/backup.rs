//! Excluding a volume from a backup, and restoring one app.

use serde_json::json;

mod long {
    use super::*;

    #[test]
    fn volume_excluded_from_a_backup_is_restored_empty() {
        let visit = super::super::start(1);
        let (browser, admin) = (&visit.browser, visit.demo.client());
        let compose = "services: {keeper: {image: 'bramble/mosquitto:latest', command: [/bin/sleep, infinity], \
                       stop_signal: SIGKILL, volumes: ['data:/data']}}\nvolumes: {data: {}}";
        let deployed = admin.send(
            "PUT",
            "/api/v1/apps/wiki",
            json!({"compose": compose}).to_string(),
        );
        assert!(deployed.status.is_success(), "{}", deployed.text());
        visit.demo.wait("the app to run", || {
            admin.get("/api/v1/apps/wiki").json()["status"] == "running"
        });
        visit.open("/ui/settings#backup");
        browser.wait_for_text("#backup-volumes", "wiki/data");
        browser.wait("the form", "!document.querySelector('#backup fieldset:disabled')");
        browser.click("#backup-volumes [name=always]");
        browser.wait(
            "the exclusion",
            "document.querySelector('[name=exclude]').checked",
        );
        assert_eq!(browser.accessibility_violations(), [""; 0]);

        let downloads = tempfile::tempdir().unwrap();
        browser.cdp(
            "Browser.setDownloadBehavior",
            json!({"behavior": "allow", "downloadPath": downloads.path()}),
        );
        for field in ["passphrase", "again"] {
            browser.fill(&format!("#back-up [name={field}]"), "green otter paper violet");
        }
        browser.click("#back-up button");
        browser.wait_for_text("#skipped", "excludes these volumes: wiki/data");
        let file = visit.demo.wait("the download", || {
            let file = downloads.path().read_dir().ok()?.next()?.ok()?.path();
            (file.extension()? == "bramble").then_some(file)
        });
        let name = file.file_name().unwrap().to_str().unwrap();
        assert!(name.contains('T'), "{name} should include the time");

        browser.click("#one-app summary");
        browser.type_into("#restore [name=file]", file.to_str().unwrap());
        for (field, value) in [
            ("passphrase", "green otter paper violet"),
            ("app", "wiki"),
            ("rename", "copy"),
        ] {
            browser.fill(&format!("#restore [name={field}]"), value);
        }
        browser.click("#restore button");
        browser.wait_for_text("#restored", "App copy is stopped");
        visit.open("/ui/apps/copy");
        browser.wait_for_text("#warnings", "restored empty: data");
        browser.wait_for_text("#status", "Stopped");
        browser.click("#power");
        browser.wait_for_text("dialog", "restored empty: data");
        browser.click("dialog .bad");
        browser.wait_for_text("#status", "Running");
        visit.assert_no_errors("restoring one app", &["status of 428", "/logs?"]);
    }
}
