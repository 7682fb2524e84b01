//! The portal's pages, and a demo that gives each of them something to show.

use serde_json::json;

use crate::demo::Demo;

/// One page, or one state of it.
#[derive(Clone, Copy, Debug)]
pub struct Page {
    /// The name of its screenshot.
    pub name: &'static str,
    /// Its address.
    pub path: &'static str,
    /// An expression that is true once it is whole, in any language.
    pub whole: &'static str,
}

const fn page(name: &'static str, path: &'static str, whole: &'static str) -> Page {
    Page { name, path, whole }
}

/// The functions that [`furnish`] deploys, with their replicas. One more cannot run: `broken`.
const FUNCTIONS: [(&str, u32); 2] = [("env", 3), ("sleep", 0)];

/// All of them, for an admin of a demo with four Pis after [`furnish`].
#[rustfmt::skip] // One line each.
pub const PAGES: &[Page] = &[
    page("overview", "/ui/", "document.querySelectorAll('.board').length === 4 && !!document.querySelector('.legend .dot')"),
    page("overview-manage", "/ui/#managed", "document.querySelectorAll('.manage:not([hidden])').length === 4 && [...document.querySelectorAll('.manage')].every((it) => it.open = true)"),
    page("add-pi", "/ui/add-pi", "document.querySelector('#members').textContent.includes('4') && document.querySelector('[name=country]').length > 100"),
    page("functions", "/ui/functions", "document.querySelectorAll('#list > li').length >= 3"),
    page("functions-search", "/ui/functions?search=sleep", "document.querySelectorAll('#list > li').length === 1"),
    page("function", "/ui/functions/openfaas-fn/env", "document.querySelectorAll('#where .dot.ready').length === 3"),
    page("function-replicas", "/ui/functions/openfaas-fn/broken#replicas", "document.querySelectorAll('#why > li').length > 0"),
    page("function-logs", "/ui/functions/openfaas-fn/env#logs", "document.querySelector('#lines').checkVisibility()"),
    page("function-settings", "/ui/functions/openfaas-fn/env#settings", "document.querySelector('[name=image]')?.value === 'bramble/env:latest'"),
    page("function-gone", "/ui/functions/openfaas-fn/none", "!document.querySelector('#gone').hidden"),
    page("new", "/ui/new", "document.querySelector('#send')?.checkVisibility() && !!document.querySelector('.cm-line span')"),
    page("store", "/ui/store", "document.querySelectorAll('#cards > li').length >= 20"),
    page("deploy", "/ui/deploy", "!!document.querySelector('#spec .primary')"),
    page("deploy-from-store", "/ui/deploy?store=figlet", "document.querySelector('[name=image]')?.value === 'bramble/figlet:latest'"),
    page("images", "/ui/images", "document.querySelectorAll('#list > li').length > 0"),
    page("secrets", "/ui/secrets", "!document.querySelector('#none').textContent.endsWith('…')"),
    page("activity", "/ui/activity", "document.querySelectorAll('#events > li').length > 2"),
    page("lessons", "/ui/lessons", "document.querySelector('#code')?.textContent.includes('-') && document.querySelector('#function').length > 5"),
    page("plan", "/ui/plans/faster-together", "!!document.querySelector('.plan table')"),
    page("join", "/ui/join?code=silver-otter", "!!document.querySelector('#join')"),
    page("people", "/ui/people", "!!document.querySelector('#users > li') && !!document.querySelector('#namespaces > li')"),
    page("settings", "/ui/settings", "!document.querySelector('fieldset:disabled')"),
    page("projector", "/ui/show", "document.querySelectorAll('.pi').length === 4"),
    page("race", "/ui/race", "document.querySelectorAll('#lanes > li').length === 4"),
    page("api", "/docs#get_api_v1_nodes", "document.querySelectorAll('#calls details').length > 60"),
    page("sign-in", "/ui/sign-in", "!!document.querySelector('[name=password]')"),
];

/// Deploys functions that run, sleep and cannot run, and starts a lesson.
pub fn furnish(demo: &Demo) {
    for (name, replicas) in FUNCTIONS {
        demo.deploy(json!({"service": name, "image": format!("bramble/{name}:latest")}));
        demo.scale(name, replicas);
    }
    let client = demo.client();
    let broken = json!({"service": "broken", "image": "bramble/env:latest", "constraints": ["node=nowhere"]});
    assert_eq!(client.post_json("/system/functions", &broken).status, 202);
    let lesson = json!({"title": "Class 7b"});
    assert_eq!(client.post_json("/api/v1/lessons", &lesson).status, 201);
    for (name, replicas) in FUNCTIONS {
        demo.wait_for_ready(name, replicas as usize);
    }
}
