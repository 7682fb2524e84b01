//! The list of problems and the settings for notifications, in the portal and on the command line.

use std::net::TcpListener;

use tests::inbox::Inbox;

use crate::commands::operator::Operator;
use crate::portal::visit::Visit;

#[test]
fn admin_can_mute_a_problem_and_send_a_test_notification() {
    let visit = Visit::signed_in_with_nodes(2);
    let browser = &visit.browser;
    visit.open("/ui/");
    browser.wait_for_text("#problem-count", "1");
    browser.click("#show-problems");
    browser.wait_for_text("#problems", "Add a third Pi");
    let operator = Operator::new();
    operator.log_in(&visit.demo);
    let listed = operator.run("problems");
    assert!(
        listed.code == 1 && listed.out.contains("no-spare-controller"),
        "{listed:?}"
    );
    browser.click("#problems button");
    browser.wait_for_text("#muted", "There is no spare controller");
    assert!(
        operator
            .succeeds("problems")
            .contains("Muted: no-spare-controller")
    );
    operator.succeeds("problems unmute no-spare-controller");
    assert_eq!(operator.run("problems --json").code, 1);

    let inbox = Inbox::start(TcpListener::bind("127.0.0.1:0").unwrap());
    visit.open("/ui/settings#notifications");
    browser.wait_for_text("#receiver-status", "Off");
    browser.click("#receiver-form [value=webhook]");
    browser.type_into("#receiver-form [name=url]", &inbox.url);
    browser.click("#receiver-form [name=test]");
    browser.wait_for_text("#notices", "The test was sent");
    assert_eq!(inbox.messages(), ["test"]);
    let status = operator.succeeds_with("notifications --heartbeat - --test", inbox.url.as_str());
    assert!(status.contains("webhook") && inbox.heartbeats() > 0, "{status}");
    browser.click("#receiver-form [name=off]");
    browser.wait_for_text("#receiver-status", "Off");
    visit.assert_no_errors("problems", &[]);
}
