//! Hardware warnings on the overview.

use serde_json::json;
use tests::{
    browser::Browser,
    demo::{Demo, node_folders, write_machine_files},
};

use crate::portal::visit::Visit;

const ALARM: &str = "sys/class/hwmon/hwmon0/in0_lcrit_alarm";
const POWER_WARNING: &str = "power supply is too weak.";

/// Counts the matching elements that contain the power warning.
fn count(browser: &Browser, selector: &str) -> u64 {
    let script = format!(
        "[...document.querySelectorAll({})].filter(item => item.textContent.includes({})).length",
        json!(selector),
        json!(POWER_WARNING)
    );
    browser.value(&script).as_u64().unwrap()
}

#[test]
fn warning_shared_by_all_pis_is_shown_once_instead_of_per_pi() {
    let data = tempfile::tempdir().unwrap();
    let nodes = node_folders(data.path(), 2);
    for node in &nodes {
        write_machine_files(
            node,
            &[("sys/class/hwmon/hwmon0/name", "rpi_volt\n"), (ALARM, "0\n")],
        );
    }
    let demo = Demo::builder().data(data.path()).nodes(2).engine("process");
    let visit = Visit::of(demo.start());
    visit.open("/ui/");
    visit.sign_in();
    let (browser, demo) = (&visit.browser, &visit.demo);
    browser.wait("the boards", "document.querySelectorAll('.board').length === 2");
    let warning_counts = || {
        let (boards, everywhere) = (".board .warnings li", "#everywhere li");
        (count(browser, boards), count(browser, everywhere))
    };
    assert_eq!(warning_counts(), (0, 0));

    let [first, second] = &nodes[..] else {
        unreachable!()
    };
    write_machine_files(first, &[(ALARM, "1\n")]);
    demo.wait("the warning on one Pi", || {
        (warning_counts() == (1, 0)).then_some(())
    });
    let board = format!(
        "[...document.querySelectorAll('.board')].find(board => board.textContent.includes({})).querySelector('.warnings').innerText",
        json!(first.file_name().unwrap().to_str())
    );
    let text = browser.value(&board);
    let text = text.as_str().unwrap();
    assert!(
        text.contains(POWER_WARNING) && text.contains("short, thick cable"),
        "{text}"
    );

    write_machine_files(second, &[(ALARM, "1\n")]);
    demo.wait("a single warning for all Pis", || {
        (warning_counts() == (0, 1)).then_some(())
    });
    let everywhere = browser.text("#everywhere");
    assert!(
        everywhere.contains("On every Pi: This Pi's power supply"),
        "{everywhere}"
    );

    write_machine_files(second, &[(ALARM, "0\n")]);
    demo.wait("the warning on one Pi again", || {
        (warning_counts() == (1, 0)).then_some(())
    });
    visit.assert_no_errors("warnings", &[]);
}
