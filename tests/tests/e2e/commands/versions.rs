//! Listing a function's versions, going back to one, and restoring a backup that was made during a failed update.

use std::fs;

use serde_json::Value;
use tests::demo::Demo;

use super::operator::Operator;

/// Writes a folder whose script prints `word`, followed by the contents of its data files.
fn write_shop(operator: &Operator, word: &str) {
    let folder = operator.home.path().join("shop");
    _ = fs::remove_dir_all(&folder);
    fs::create_dir(&folder).unwrap();
    let script =
        format!("import glob\nprint('{word}', *(open(name).read()[1:] for name in glob.glob('*.bin')))\n");
    operator.write_file("shop/handler.py", &script);
    operator.write_file(&format!("shop/{word}.bin"), &format!("\0file-{word}"));
}

fn start() -> Demo {
    Demo::builder().nodes(1).engine("process").start()
}

#[test]
fn a_rollback_and_a_restore_bring_back_the_version_that_worked() {
    let (demo, operator) = (start(), Operator::new());
    operator.log_in(&demo);
    let call = || operator.run("invoke shop --body x").out;
    let versions = || serde_json::from_str::<Value>(&operator.succeeds("versions shop --json")).unwrap();
    for word in ["one", "two", "three"] {
        write_shop(&operator, word);
        operator.succeeds("up shop");
    }
    let first = versions()["versions"][2]["number"].clone();
    let replica = demo.function("shop")["placements"][0]["replica"].clone();
    assert!(operator.succeeds("rollback shop").contains("Rolled back shop"));
    assert_eq!(call(), "two file-two\n");
    assert_eq!(demo.function("shop")["placements"][0]["replica"], replica);
    let table = operator.succeeds("versions shop");
    for text in ["serving", "admin", "rollback to", "the code, the data files"] {
        assert!(table.contains(text), "{table}");
    }
    let unknown = operator.run("rollback shop 1");
    assert!(
        unknown.code == 1 && unknown.err.contains("shop has no version 1"),
        "{unknown:?}"
    );

    write_shop(&operator, "four");
    operator.write_file("shop/handler.py", "print(");
    assert_ne!(operator.run("up shop").code, 0);
    operator.write_file("passphrase", "otter paper violet engine");
    operator.succeeds("backup shop.bramble --passphrase-file passphrase");
    drop(demo);

    let demo = start();
    operator.log_in(&demo);
    operator.succeeds("restore shop.bramble --passphrase-file passphrase --yes");
    demo.wait("the working version to serve", || call() == "two file-two\n");
    let list = versions();
    assert_eq!(list["versions"][0]["result"], "failed", "{list}");
    assert_eq!(list["serving"], list["versions"][1]["number"], "{list}");
    operator.succeeds(&format!("rollback shop {first}"));
    assert_eq!(call(), "one file-one\n");
}
