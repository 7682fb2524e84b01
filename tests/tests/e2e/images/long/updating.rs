//! Tests the portal's buttons for updating an app. The test points an image tag at different images, so it needs its
//! own Docker Engine.

use serde_json::json;
use tests::browser::Browser;

use crate::images::{
    archive::{architecture, image},
    lock_docker,
    world::{PASSWORD, World},
};

const COMPOSE: &str = "services:
  web:
    image: team/site:latest
    network_mode: none
    stop_signal: SIGKILL
    volumes: [data:/data]
volumes:
  data:
";

#[test]
fn app_can_be_updated_and_rolled_back_in_the_portal() {
    let Some(_lock) = lock_docker() else { return };
    let (world, browser) = (World::start(1), Browser::start());
    let release = |version: &str| {
        let pushed = world.push(0, image("team/site:latest", architecture(), version, 0));
        assert_eq!(pushed.status, 200, "{}", pushed.text());
    };
    let wait_for_version = |version: &str| {
        world.wait(&format!("the {version} version to run"), |world| {
            let file = world
                .client(0)
                .try_send("GET", "/api/v1/apps/site/file?path=/says", "")?;
            (file.text() == version).then_some(())
        });
    };
    let apps = format!("http://{}/ui/apps", world.nodes[0].http);
    browser.open(&apps);
    browser.fill("input[name=password]", PASSWORD);
    browser.click("form button");
    browser.wait("the list of apps", "!!document.querySelector('nav.main')");

    release("first");
    let app = json!({"compose": COMPOSE}).to_string();
    let deployed = world.client(0).send("PUT", "/api/v1/apps/site", app);
    assert_eq!(deployed.status, 201, "{}", deployed.text());
    wait_for_version("first");

    release("second");
    browser.open(&format!("{apps}/site"));
    browser.click("#check-updates");
    browser.wait_for_text("#newer", "team/site:latest (");
    browser.click("#install-update");
    browser.wait_for_text("dialog", "Update this app?");
    browser.click("dialog .bad");
    wait_for_version("second");

    browser.click("#roll-back");
    browser.wait_for_text("dialog", "Its newer data is kept");
    browser.click("dialog .bad");
    wait_for_version("first");
    browser.wait(
        "the rollback to be over",
        "['#earlier', '#updating'].every((part) => document.querySelector(part).hidden)",
    );

    // Notes about a deployment appear only in the API's response to that deployment, so the editor must pass them on to
    // the app's page.
    browser.open(&format!("{apps}/site/edit"));
    browser.wait(
        "the editor",
        "document.querySelector('#compose')?.checkVisibility()",
    );
    browser.click("#update-images");
    browser.click("#deploy");
    browser.wait_for_text("#warnings", "Service web changes from team/site:latest (");
    wait_for_version("second");
}
