//! Deploying an app again after its project has changed.

use std::fs;

use super::{FILES, start_with_operator};

#[test]
fn sent_files_are_replaced_unless_the_service_has_changed_or_deleted_them() {
    let Some((bramble, operator)) = start_with_operator() else {
        return;
    };
    let mounts = "[./data:/data, ./log.txt:/log.txt, ./app.ini:/app.ini]";
    operator.file("compose.yaml", &FILES.replace("[data:/data]", mounts));
    let data = operator.home.path().join("data");
    fs::create_dir_all(data.join("my * $HOME")).unwrap();
    for name in ["data/app.db-wal", "data/first-run", "data/.gitkeep"] {
        operator.file(name, name);
    }
    let deploy_with = |text: &str| {
        for name in ["data/app.db", "data/my * $HOME/it's ", "log.txt", "app.ini"] {
            operator.file(name, text);
        }
        operator.succeeds("app up compose.yaml --name files");
    };
    deploy_with("old ");
    bramble.exec(
        "files",
        "printf 'live ' | tee /data/app.db >/log.txt; rm /data/app.db-wal /data/first-run; chown 5:6 /app.ini",
    );
    fs::remove_file(data.join(".gitkeep")).unwrap();
    deploy_with("new ");
    assert_eq!(bramble.exec("files", "ls -A /data"), "app.db\nmy * $HOME");
    let content = bramble.exec("files", "cat /data/app.db /log.txt /data/my*/* /app.ini");
    assert_eq!(content, "live live new new");
    let owners = bramble.exec("files", "stat -c %u:%g /data /data/* /log.txt /app.ini | uniq");
    assert_eq!(owners, "1000:1000\n5:6");
    let warning = bramble.app("files")["warnings"][0]["text"].to_string();
    assert!(warning.contains("them: /data/app.db, /log.txt. "), "{warning}");
}
