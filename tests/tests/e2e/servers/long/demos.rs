//! Deploys the store's demos in the portal, with their real packages and memory limits.

use std::{fs, process::Command};

use serde_json::json;
use tests::reserved::Reserved;

use crate::{
    engines::packages::set_index,
    portal::visit::Visit,
    servers::{
        LIMIT, Lab,
        images::{output, repository},
    },
};

/// The Python that nodes use.
const PYTHON: &str = "/usr/bin/python3";

/// Writes a black photograph of 24 megapixels whose EXIF data says that it is rotated, which takes the most memory.
const LARGE_PHOTO: &str = "import sys; from PIL import Image
exif = Image.Exif(); exif[274] = 6
Image.new('RGB', (6000, 4000)).save(sys.argv[1], exif=exif)";

#[test]
fn demos_say_what_they_lack_and_then_play_and_show_their_results() {
    let Some(Lab { demo, .. }) = Lab::start(1) else {
        return;
    };
    let visit = Visit::of(demo);
    let (browser, demo) = (&visit.browser, &visit.demo);
    assert!(!demo.client().get("/store.json").text().contains("blur-faces"));
    let closed_port = Reserved::new();
    set_index(demo, &[&format!("http://{}/simple", closed_port.address)]);
    visit.open("/ui/store");
    visit.sign_in();
    browser.click("[data-name=text-to-speech] .primary");
    browser.wait_for_text("[data-name=text-to-speech] [role=alert]", "cannot be reached");
    browser.wait_for_text(
        "[data-name=text-to-speech]",
        "Needs the Internet once, to download espeakng-loader",
    );
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    // The store's own module decides which Pis can run them.
    let constraints = "const entry = performance.getEntriesByType('resource').find(({ name }) => name.endsWith('/store/demos.js'));
        return import(entry.name).then(({ constraintsFor }) => arguments[0].map((all) => constraintsFor(all.map((platform) => ({ platform })))));";
    let brambles = json!([["linux/arm64"], ["linux/arm/v7", "linux/arm64"], ["linux/arm/v7"]]);
    assert_eq!(
        browser.run(constraints, vec![brambles]),
        json!([[], ["arch=arm64"], null])
    );

    let folder = tempfile::tempdir().unwrap();
    set_index(demo, &[]);
    for name in ["text-to-speech", "blur-faces"] {
        let requirements = repository().join(format!("web/demos/{name}/requirements.txt"));
        let download = ["-m", "pip", "download", "--only-binary", ":all:", "--dest"];
        output(
            Command::new(PYTHON)
                .args(download)
                .arg(folder.path())
                .arg("-r")
                .arg(requirements),
        );
    }
    for wheel in fs::read_dir(folder.path()).unwrap().map(Result::unwrap) {
        let path = format!("/api/v1/packages/wheels/{}", wheel.file_name().display());
        let response = demo
            .client()
            .with_timeout(LIMIT)
            .send("PUT", &path, fs::read(wheel.path()).unwrap());
        assert!(response.status.is_success(), "{}", response.text());
    }
    for (name, result) in [
        (
            "text-to-speech",
            "document.querySelector('#answer audio')?.duration > 1",
        ),
        (
            "blur-faces",
            "document.querySelector('#answer img')?.naturalWidth === 320",
        ),
    ] {
        visit.open("/ui/store");
        browser.click(&format!("[data-name={name}] .primary"));
        browser.wait_up_to(LIMIT, "the example's result", result);
    }

    let call = |name: &str, body: Vec<u8>| {
        demo.client()
            .with_timeout(LIMIT)
            .post(&format!("/function/{name}"), body)
    };
    let faces = call(
        "blur-faces",
        fs::read(repository().join("web/demos/blur-faces/example.jpg")).unwrap(),
    );
    assert_eq!(faces.header("x-faces"), "2");
    assert_eq!(call("blur-faces", faces.body.to_vec()).header("x-faces"), "0");
    let photo = folder.path().join("large.jpg");
    output(Command::new(PYTHON).args(["-c", LARGE_PHOTO]).arg(&photo));
    for (name, largest) in [
        ("blur-faces", fs::read(photo).unwrap()),
        ("text-to-speech", b"999999999 ".repeat(200)),
    ] {
        for _ in 0..2 {
            let response = call(name, largest.clone());
            assert_eq!(response.status, 200, "{name}: {}", response.text());
        }
        assert_eq!(call(name, Vec::new()).status, 400);
    }
}
