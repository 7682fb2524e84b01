//! Combines the manifests of all images in a folder, so that Raspberry Pi Imager offers the right image for each board.
//! Does no I/O.

use std::path::Path;

use serde_json::{Value, json};

use super::offers;

/// The combined manifest's file name.
pub const NAME: &str = "bramble.rpi-imager-manifest";

/// Merges manifests, listing each board once.
pub fn merge(manifests: &[Value]) -> Value {
    let (mut devices, mut images) = (Vec::new(), Vec::new());
    for manifest in manifests {
        let items = |value: &Value| value.as_array().cloned().unwrap_or_default();
        for device in items(&manifest["imager"]["devices"]) {
            // Compare tags only, because a board's icon URL differs between images.
            if !devices
                .iter()
                .any(|known: &Value| known["tags"] == device["tags"])
            {
                devices.push(device);
            }
        }
        images.extend(items(&manifest["os_list"]));
    }
    json!({ "imager": { "devices": devices }, "os_list": images })
}

/// Removes the entry for `file`, or returns `None` if there is no such entry.
pub fn without(mut manifest: Value, file: &Path) -> Option<Value> {
    let images = manifest["os_list"].as_array_mut()?;
    let before = images.len();
    images.retain(|image| !offers(image, file));
    (images.len() < before).then_some(manifest)
}

/// Returns whether the manifest lists no images.
pub fn is_empty(manifest: &Value) -> bool {
    manifest["os_list"].as_array().is_none_or(Vec::is_empty)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(name: &str, tags: &[&str]) -> Value {
        let devices: Vec<Value> = tags.iter().map(|tag| json!({ "tags": [tag] })).collect();
        let url = format!("file:///srv/{name}");
        json!({ "imager": { "devices": devices }, "os_list": [{ "url": url, "devices": tags }] })
    }

    #[test]
    fn merged_manifest_lists_each_board_once() {
        let all = merge(&[
            manifest("a.img", &["pi4", "pi3"]),
            manifest("b.img", &["pi2"]),
            manifest("c.img", &["pi3"]),
        ]);
        assert_eq!(all["imager"]["devices"].as_array().unwrap().len(), 3);
        assert_eq!(all["os_list"].as_array().unwrap().len(), 3);
    }

    #[test]
    fn removing_an_image_from_the_manifest_keeps_the_others() {
        let all = merge(&[manifest("a.img", &["pi4"]), manifest("b.img", &["pi2"])]);
        assert_eq!(without(all.clone(), Path::new("c.img")), None);
        let one = without(all, Path::new("a.img")).unwrap();
        assert_eq!(one["os_list"][0]["url"], "file:///srv/b.img");
        assert!(is_empty(&without(one, Path::new("b.img")).unwrap()));
        assert_eq!(without(Value::Null, Path::new("b.img")), None);
    }
}
