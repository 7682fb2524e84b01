//! Managing a Pi in the portal: renaming, cordoning, removing and shutting down.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::{Demo, wait_for},
    table::{KEY, Table},
};

use super::{membership::sign_in, visit::Visit};

/// Returns `selector` scoped to the node's board.
fn on(node: &str, what: &str) -> String {
    format!(".board:has(summary[aria-label='Manage {node}']) {what}")
}

fn manage(browser: &Browser, node: &str) {
    browser.click(&on(node, ".manage summary"));
}

fn save(browser: &Browser, node: &str) {
    browser.click(&on(node, ".manage button.primary"));
}

/// Returns a script that evaluates `expression`, with `it` bound to an element of the node's board.
fn of(node: &str, what: &str, expression: &str) -> String {
    let selector = json!(on(node, what));
    format!("((it) => {expression})(document.querySelector({selector}))")
}

fn problem(browser: &Browser, node: &str) -> String {
    let said = browser.wait(
        "the reason that it is blocked",
        &of(node, ".manage .problem", "it.textContent"),
    );
    said.as_str().unwrap().to_owned()
}

fn node(visit: &Visit, name: &str) -> Option<Value> {
    visit.demo.nodes().into_iter().find(|node| node["name"] == name)
}

/// Waits until the API reports the expected value for a node's field.
fn told(visit: &Visit, name: &str, of_it: &str, what: &Value) {
    visit.demo.wait("it to be reported", || {
        (node(visit, name)?[of_it] == *what).then_some(())
    });
}

/// Returns the names of all nodes except the leader.
fn others(visit: &Visit) -> Vec<String> {
    let leader = visit.demo.leader();
    let names = visit.demo.node_names().into_iter();
    names.filter(|name| *name != leader).collect()
}

#[test]
fn nodes_are_edited_on_their_cards() {
    let visit = Visit::signed_in_with_nodes(3);
    a_node_is_renamed_excluded_and_cordoned_in_one_step(&visit);
    visit.browser.reload();
    typed_text_and_focus_survive_live_updates(&visit);
}

fn a_node_is_renamed_excluded_and_cordoned_in_one_step(visit: &Visit) {
    let browser = &visit.browser;
    browser.screen(Screen::phone(true));
    let (old, leader) = (others(visit).remove(0), visit.demo.leader());
    manage(browser, &old);
    let name = |node: &str| on(node, ".manage input[name=name]");
    assert_eq!(browser.typed(&name(&old)), old);

    // A duplicate name shows the server's error, and the input is preserved.
    browser.fill(&name(&old), &leader);
    save(browser, &old);
    assert_eq!(
        problem(browser, &old),
        format!("Another Pi is already named {leader}.")
    );
    assert_eq!(browser.typed(&name(&old)), leader);

    browser.fill(&name(&old), "window");
    browser.choose(&on(&old, ".manage select"), "never");
    browser.click(&on(&old, ".manage input[type=checkbox]"));
    assert_eq!(
        node(visit, &old).unwrap()["wish"],
        "none",
        "nothing before it is saved"
    );
    save(browser, &old);
    told(visit, "window", "wish", &json!("excluded"));
    told(visit, "window", "cordoned", &json!(true));
    browser.wait(
        "the board to say so",
        &of("window", ".status", "it?.textContent === 'cordoned'"),
    );
    assert_eq!(browser.text(&on("window", "h3")), "window");
    assert_eq!(node(visit, &old), None);
    let quiet = of(
        "window",
        ".manage",
        "it.open && it.querySelector('.problem').textContent === '' && !it.querySelector('[data-typed]')",
    );
    browser.wait("all to be saved", &quiet);

    // The identify button uses the new name too.
    browser.click(&on("window", ".light button"));
    browser.wait(
        "its light",
        &of("window", ".light button", "it.textContent === 'Stop'"),
    );

    // After a reload, the setting is shown and can be reverted.
    browser.reload();
    manage(browser, "window");
    assert_eq!(browser.typed(&on("window", ".manage select")), "excluded");
    browser.click(&on("window", ".manage input[type=checkbox]"));
    save(browser, "window");
    told(visit, "window", "cordoned", &json!(false));
    browser.wait("it to be up", &of("window", ".status", "it.textContent === 'up'"));
    assert_eq!(
        node(visit, "window").unwrap()["wish"],
        "excluded",
        "that was not reverted"
    );
    visit.no_complaints("managing a node", &["409 ("]);
}

fn typed_text_and_focus_survive_live_updates(visit: &Visit) {
    let browser = &visit.browser;
    browser.screen(Screen::projector(false));
    let nodes = visit.demo.nodes();
    let mut names: Vec<&str> = nodes.iter().map(|node| node["name"].as_str().unwrap()).collect();
    names.sort_unstable();
    // The user edits the middle card while the other two swap places.
    let (first, mine, last) = (names[0], names[1], names[2]);
    manage(browser, mine);
    browser.fill(&on(mine, ".manage input[name=name]"), "half-ty");
    let put = |node: &str, what: &str, body: &Value| {
        let path = format!("/api/v1/nodes/{node}/{what}");
        let answer = visit.demo.client().send("PUT", &path, body.to_string());
        assert_eq!(answer.status, 204, "{}", answer.text());
    };
    put(mine, "controller", &json!({"wish": "pinned"}));
    put(last, "name", &json!({"name": "a-first"}));
    put(first, "name", &json!({"name": "z-last"}));
    browser.wait(
        "the new order",
        "[...document.querySelectorAll('.board h3')].map((it) => it.textContent).join().match(/^a-first,.*,z-last$/)?.length",
    );
    browser.wait(
        "the untouched fields to update",
        &of(mine, ".manage select", "it.value === 'pinned'"),
    );
    let typing = of(
        mine,
        ".manage input[name=name]",
        "it === document.activeElement && it.value === 'half-ty' && it.form.hasAttribute('data-typed')",
    );
    assert_eq!(browser.value(&typing), true);
    visit.no_complaints("typing", &[]);
}

#[test]
fn removing_a_node_needs_confirmation_and_the_leader_cannot_be_removed() {
    let mut table = Table::set(2, KEY);
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1].power_on();
    let nodes = wait_for("both", || {
        let nodes = table.pis[0].nodes();
        (nodes.iter().filter(|node| node["phase"] == "up").count() == 2).then_some(nodes)
    });
    let called = |leads: bool| {
        let node = nodes.iter().find(|node| node["leader"] == leads).unwrap();
        node["name"].as_str().unwrap().to_owned()
    };
    let browser = Browser::start();
    sign_in(&browser, &table.pis[0]);
    let remove = |node: &str| on(node, ".manage .risky");
    let ask_twice = |node: &str| {
        manage(&browser, node);
        browser.click(&remove(node));
        browser.wait(
            "the question",
            &of(node, ".manage .risky", "it.textContent === 'Remove this Pi?'"),
        );
        assert_eq!(table.pis[0].nodes().len(), 2, "one press does nothing");
        browser.click(&remove(node));
    };
    ask_twice(&called(true));
    let refused = problem(&browser, &called(true));
    assert!(refused.contains("is the leader"), "{refused}");

    ask_twice(&called(false));
    browser.wait(
        "its board to go",
        "document.querySelectorAll('.board').length === 1",
    );
    assert_eq!(table.pis[0].nodes().len(), 1);
    browser.wait(
        "it to be offered again",
        "document.querySelector('#waiting-list .faint')?.textContent.includes('previously removed')",
    );
}

#[test]
fn leader_is_marked_keep_on_and_pis_can_be_shut_down_or_restarted() {
    let visit = Visit::of(Demo::builder().nodes(2).start());
    let browser = &visit.browser;
    visit.open("/ui/");
    visit.sign_in();
    let (other, leader) = (others(&visit).remove(0), visit.demo.leader());
    assert!(
        browser
            .text(&on(&leader, ".keep-on"))
            .starts_with("Keep this Pi on.")
    );
    assert_eq!(
        browser.value(&of(&other, ".keep-on", "it.checkVisibility()")),
        false
    );
    let press_twice = |button: &str| {
        browser.click(button);
        browser.click(button);
    };

    manage(browser, &other);
    press_twice(&on(&other, ".manage > .line > :first-child"));
    told(&visit, &other, "cordoned", &json!(true));
    press_twice(&on(&other, ".manage > .line > :nth-child(3)"));
    visit.demo.wait("it to be off", || {
        visit.demo.node_file(&other, "unplugged").exists().then_some(())
    });

    let before = visit.demo.pid(&leader);
    visit.open("/ui/settings");
    press_twice("#power-reboot");
    visit.demo.wait("the leader to start again", || {
        (visit.demo.pid(&leader) != before).then_some(())
    });
}
