//! Tests of the overview page, with four Pis and with a larger cluster.

use serde_json::{Value, json};
use tests::{
    browser::{Browser, Screen},
    demo::Demo,
    portal::fill_class,
};

use crate::portal::visit::Visit;

fn names(browser: &Browser) -> Vec<String> {
    let names = browser.value("[...document.querySelectorAll('.board h3')].map((it) => it.textContent)");
    serde_json::from_value(names).unwrap()
}

#[test]
fn overview_of_four_pis_fits_a_laptop_screen() {
    let visit = Visit::signed_in_with_nodes(4);
    let (browser, demo) = (&visit.browser, &visit.demo);
    browser.screen(Screen::LAPTOP);
    only_the_busy_pi_has_a_load(demo);

    let code = fill_class(demo);
    for language in ["de", "en"] {
        browser.set_language(language);
        visit.open("/ui/");
        browser.wait(
            "the pupils' functions",
            "document.querySelectorAll('#legend > li').length === 7",
        );
        let errors = "document.querySelectorAll('#legend :is(.bad, .problem), #stack .failing').length";
        assert_eq!(browser.value(errors), 0, "{language}");
        assert!(browser.is_in_view("#newcomer") && browser.is_in_view(".board:nth-child(4)"));
        let fits = "document.documentElement.scrollHeight <= innerHeight";
        assert_eq!(browser.value(fits), true, "{language}");
    }
    assert!(browser.text("#stack").contains("Chloé"));
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    let class = format!("/api/v1/lessons/{code}");
    tests::classroom::change(
        &demo.client(),
        "PATCH",
        &class,
        &serde_json::json!({"closed": true}),
    );
    browser.wait(
        "the closed class to leave the list",
        "!document.querySelector('#legend').textContent.includes('hello')",
    );

    dangerous_actions_come_last_and_fields_look_enabled(&visit);
    visit.assert_no_errors("the overview", &[]);
}

fn only_the_busy_pi_has_a_load(demo: &Demo) {
    wait_for_all_nodes(demo, "every Pi to be idle and to use some memory", |node| {
        let available = node["memory_available_bytes"].as_u64();
        node["load"] == 0.0 && available.is_some_and(|bytes| Some(bytes) < node["memory_bytes"].as_u64())
    });
    demo.deploy(json!({"service": "primes", "image": "bramble/primes:latest"}));
    let busy = demo.function("primes")["placements"][0]["node"].clone();
    wait_for_all_nodes(demo, "a load on the Pi that runs the function", |node| {
        demo.client().post("/function/primes", "200000");
        node["load"]
            .as_f64()
            .is_some_and(|load| (load > 0.0) == (node["name"] == busy))
    });
}

/// Waits until `predicate` is true for every node.
fn wait_for_all_nodes(demo: &Demo, description: &str, predicate: impl Fn(&Value) -> bool) {
    demo.wait(description, || demo.nodes().iter().all(&predicate).then_some(()));
}

fn dangerous_actions_come_last_and_fields_look_enabled(visit: &Visit) {
    let browser = &visit.browser;
    let last_button = "[...document.querySelector('.manage').querySelectorAll('button')].at(-1).textContent";
    assert_eq!(browser.value(last_button), "Remove");

    visit.open("/ui/settings");
    browser.wait("the settings", "!document.querySelector('fieldset:disabled')");
    let last_section = "[...document.querySelectorAll('.settings section')].at(-1).id";
    assert_eq!(browser.value(last_section), "power");
    let script = "const field = document.querySelector('#general input');
        const colour = (element) => getComputedStyle(element).backgroundColor;
        const enabled = colour(field);
        field.disabled = true;
        return [enabled, colour(field) === enabled];";
    assert_eq!(
        browser.run(script, Vec::new()),
        json!(["rgb(255, 255, 255)", false])
    );
}

#[test]
fn long_pi_list_can_be_searched_sorted_and_expanded() {
    let count = 9;
    let visit = Visit::signed_in_with_nodes(count);
    let (browser, demo) = (&visit.browser, &visit.demo);
    browser.screen(Screen::LAPTOP);
    let wait_for_count = |selector: &str, count: u16| {
        browser.wait(
            selector,
            &format!("document.querySelectorAll('{selector}').length === {count}"),
        );
    };
    wait_for_count(".compact .board.up", count);
    let screens = browser.value("document.documentElement.scrollHeight / innerHeight");
    assert!(screens.as_f64().unwrap() < 2.0, "{screens}");
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    let leader = demo.leader();
    let lost = names(browser).into_iter().rfind(|name| *name != leader).unwrap();
    demo.plug("unplug", &lost);
    wait_for_count(".board.down:first-child", 1);
    browser.choose("#sort", "By name");
    wait_for_count(".board.down:not(:first-child)", 1);

    browser.fill("#search", "leader");
    wait_for_count(".board", 1);
    assert_eq!(names(browser), [leader]);
    assert_eq!(browser.text("#found"), format!("1 of {count} Pis match"));
    browser.click(".board .expand");
    browser.click(".board .manage summary");
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    browser.click("#compact");
    visit.open("/ui/");
    wait_for_count("#stack:not(.compact) .board", count);
    assert_eq!(browser.field_value("#sort"), "name");
    visit.assert_no_errors("many Pis", &[]);
}
