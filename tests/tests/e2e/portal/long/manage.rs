//! Managing a Pi in the portal: renaming, cordoning, removing and shutting down.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::{Demo, wait_for},
    table::{KEY, Table},
};

use crate::portal::{membership::sign_in, visit::Visit};

/// Returns `selector`, limited to the node's tile (`.board`) on the overview.
fn on_board(node: &str, selector: &str) -> String {
    format!(".board:has(summary[aria-label='Manage {node}']) {selector}")
}

fn open_manage_panel(browser: &Browser, node: &str) {
    browser.click(&on_board(node, ".manage summary"));
}

fn save(browser: &Browser, node: &str) {
    browser.click(&on_board(node, ".manage button.primary"));
}

/// Returns a script that evaluates `expression`, with the variable `it` set to `element` in the node's overview tile.
fn board_script(node: &str, element: &str, expression: &str) -> String {
    let selector = json!(on_board(node, element));
    format!("((it) => {expression})(document.querySelector({selector}))")
}

fn problem(browser: &Browser, node: &str) -> String {
    let message = browser.wait(
        "the error message",
        &board_script(node, ".manage .problem", "it.textContent"),
    );
    message.as_str().unwrap().to_owned()
}

fn node(visit: &Visit, name: &str) -> Option<Value> {
    visit.demo.nodes().into_iter().find(|node| node["name"] == name)
}

/// Waits until the API reports the expected value for a node's field.
fn wait_for_field(visit: &Visit, name: &str, field: &str, expected: &Value) {
    visit.demo.wait("the node's field to change", || {
        (node(visit, name)?[field] == *expected).then_some(())
    });
}

/// Returns the names of all nodes except the leader.
fn non_leaders(visit: &Visit) -> Vec<String> {
    let leader = visit.demo.leader();
    let names = visit.demo.node_names().into_iter();
    names.filter(|name| *name != leader).collect()
}

#[test]
fn nodes_can_be_edited_on_the_overview() {
    let visit = Visit::signed_in_with_nodes(3);
    a_node_is_renamed_excluded_and_cordoned_in_one_step(&visit);
    visit.browser.reload();
    typed_text_and_focus_survive_live_updates(&visit);
}

fn a_node_is_renamed_excluded_and_cordoned_in_one_step(visit: &Visit) {
    let browser = &visit.browser;
    browser.screen(Screen::phone(true));
    let (old, leader) = (non_leaders(visit).remove(0), visit.demo.leader());
    open_manage_panel(browser, &old);
    let name = |node: &str| on_board(node, ".manage input[name=name]");
    assert_eq!(browser.field_value(&name(&old)), old);

    // A duplicate name shows the server's error, and the input is preserved.
    browser.fill(&name(&old), &leader);
    save(browser, &old);
    assert_eq!(
        problem(browser, &old),
        format!("Another Pi is already named {leader}.")
    );
    assert_eq!(browser.field_value(&name(&old)), leader);

    browser.fill(&name(&old), "window");
    browser.choose(&on_board(&old, ".manage select"), "never");
    browser.click(&on_board(&old, ".manage input[type=checkbox]"));
    assert_eq!(
        node(visit, &old).unwrap()["wish"],
        "none",
        "nothing changes before saving"
    );
    save(browser, &old);
    wait_for_field(visit, "window", "wish", &json!("excluded"));
    wait_for_field(visit, "window", "cordoned", &json!(true));
    browser.wait(
        "the cordoned status",
        &board_script("window", ".status", "it?.textContent === 'cordoned'"),
    );
    assert_eq!(browser.text(&on_board("window", "h3")), "window");
    assert_eq!(node(visit, &old), None);
    let is_saved = board_script(
        "window",
        ".manage",
        "it.open && it.querySelector('.problem').textContent === '' && !it.querySelector('[data-typed]')",
    );
    browser.wait("the form to be saved", &is_saved);

    // The identify button uses the new name too.
    browser.click(&on_board("window", ".light button"));
    browser.wait(
        "the Stop button",
        &board_script("window", ".light button", "it.textContent === 'Stop'"),
    );

    // After a reload, the setting is shown and can be reverted.
    browser.reload();
    open_manage_panel(browser, "window");
    assert_eq!(
        browser.field_value(&on_board("window", ".manage select")),
        "excluded"
    );
    browser.click(&on_board("window", ".manage input[type=checkbox]"));
    save(browser, "window");
    wait_for_field(visit, "window", "cordoned", &json!(false));
    browser.wait(
        "the node to be up",
        &board_script("window", ".status", "it.textContent === 'up'"),
    );
    assert_eq!(
        node(visit, "window").unwrap()["wish"],
        "excluded",
        "the controller setting is unchanged"
    );
    visit.assert_no_errors("managing a node", &["409 ("]);
}

fn typed_text_and_focus_survive_live_updates(visit: &Visit) {
    let browser = &visit.browser;
    browser.screen(Screen::projector(false));
    let nodes = visit.demo.nodes();
    let mut names: Vec<&str> = nodes.iter().map(|node| node["name"].as_str().unwrap()).collect();
    names.sort_unstable();
    // The user edits the middle node's tile while the other two tiles swap places.
    let (first, middle, last) = (names[0], names[1], names[2]);
    open_manage_panel(browser, middle);
    browser.fill(&on_board(middle, ".manage input[name=name]"), "half-ty");
    let put = |node: &str, setting: &str, body: &Value| {
        let path = format!("/api/v1/nodes/{node}/{setting}");
        let response = visit.demo.client().send("PUT", &path, body.to_string());
        assert_eq!(response.status, 204, "{}", response.text());
    };
    put(middle, "controller", &json!({"wish": "pinned"}));
    put(last, "name", &json!({"name": "a-first"}));
    put(first, "name", &json!({"name": "z-last"}));
    browser.wait(
        "the new order",
        "[...document.querySelectorAll('.board h3')].map((it) => it.textContent).join().match(/^a-first,.*,z-last$/)?.length",
    );
    browser.wait(
        "the untouched fields to update",
        &board_script(middle, ".manage select", "it.value === 'pinned'"),
    );
    let typing = board_script(
        middle,
        ".manage input[name=name]",
        "it === document.activeElement && it.value === 'half-ty' && it.form.hasAttribute('data-typed')",
    );
    assert_eq!(browser.value(&typing), true);
    visit.assert_no_errors("typing", &[]);
}

#[test]
fn any_node_except_the_leader_can_be_removed_in_the_portal() {
    let mut table = Table::new(2, KEY);
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1].power_on();
    let nodes = wait_for("both nodes to be up", || {
        let nodes = table.pis[0].nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(nodes)
    });
    let node_name = |is_leader: bool| {
        let node = nodes.iter().find(|node| node["leader"] == is_leader).unwrap();
        node["name"].as_str().unwrap().to_owned()
    };
    let browser = Browser::start();
    sign_in(&browser, &table.pis[0]);
    let remove = |node: &str| on_board(node, ".manage .risky");
    let remove_and_confirm = |node: &str| {
        open_manage_panel(&browser, node);
        browser.click(&remove(node));
        browser.wait(
            "the confirmation prompt",
            &board_script(node, ".manage .risky", "it.textContent === 'Remove this Pi?'"),
        );
        assert_eq!(table.pis[0].nodes().len(), 2, "one press does nothing");
        browser.click(&remove(node));
    };
    remove_and_confirm(&node_name(true));
    let error = problem(&browser, &node_name(true));
    assert!(error.contains("is the leader"), "{error}");

    remove_and_confirm(&node_name(false));
    browser.wait(
        "the node's board to disappear",
        "document.querySelectorAll('.board').length === 1",
    );
    assert_eq!(table.pis[0].nodes().len(), 1);
    browser.wait(
        "the node to be listed as waiting",
        "document.querySelector('#waiting-list .faint')?.textContent.includes('previously removed')",
    );
}

#[test]
fn pis_can_be_shut_down_and_restarted_from_the_portal() {
    let visit = Visit::of(Demo::builder().nodes(2).start());
    let browser = &visit.browser;
    visit.open("/ui/");
    visit.sign_in();
    let (other, leader) = (non_leaders(&visit).remove(0), visit.demo.leader());
    assert!(
        browser
            .text(&on_board(&leader, ".keep-on"))
            .starts_with("Keep this Pi on.")
    );
    assert_eq!(
        browser.value(&board_script(&other, ".keep-on", "it.checkVisibility()")),
        false
    );
    let press_twice = |button: &str| {
        browser.click(button);
        browser.click(button);
    };

    open_manage_panel(browser, &other);
    press_twice(&on_board(&other, ".manage > .line > :first-child"));
    wait_for_field(&visit, &other, "cordoned", &json!(true));
    press_twice(&on_board(&other, ".manage > .line > :nth-child(3)"));
    visit.demo.wait("the Pi to shut down", || {
        visit.demo.node_file(&other, "unplugged").exists().then_some(())
    });

    let before = visit.demo.pid(&leader);
    visit.open("/ui/settings#power");
    press_twice("#power-reboot");
    visit.demo.wait("the leader to start again", || {
        (visit.demo.pid(&leader) != before).then_some(())
    });
}
