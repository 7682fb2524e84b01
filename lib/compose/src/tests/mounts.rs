//! Tests how host folders and files are converted to mounts.

use api::apps::MountSource;

use super::*;

fn mounts(model: &Model, service: &str) -> Vec<(String, MountSource)> {
    model.services[service]
        .mounts
        .iter()
        .map(|mount| (mount.target.clone(), mount.source.clone()))
        .collect()
}

#[test]
fn volume_names_are_stable_and_unique_per_folder() {
    for path in ["./data", "./x/../data/", "$PWD/data"] {
        let model = model(&project(
            &web(&format!("volumes: ['{path}:/data']\n    user: 5:6")),
            &[],
        ));
        let volume = &model.volumes["data-3a6eb0790f39"];
        assert_eq!((volume.owner, volume.no_copy), (Some((5, 6)), true));
    }
    let compose =
        web("volumes: ['./a/data:/1', './b/data:/2', '/a/data:/3', '~/a/data:/4', '../a/data:/5', /6]");
    assert_eq!(model(&project(&compose, &[])).volumes.len(), 6);
}

#[test]
fn backslashes_mean_the_same_as_slashes() {
    let compose = web(r"env_file: .\conf\web.env
    volumes: ['.\conf:/a:ro', '.\data:/b', '.\data\db:/c', 'C:\srv:/d', {type: bind, source: 'C:\srv', target: /e}]");
    let files = [("conf/web.env", "A=1\r\n"), ("data/a", "a")];
    let windows = model(&project(&compose, &files));
    assert_eq!(windows, model(&project(&compose.replace('\\', "/"), &files)));
    assert_eq!(windows.volumes.len(), 3);
    assert_eq!(windows.services["web"].environment["A"], "1");
}

#[test]
fn path_with_backslashes_keeps_the_volume_that_it_has() {
    let project = project(&web(r"volumes: ['.\data:/data']"), &[]);
    for name in ["data-f6f147f95d44", "data-3a6eb0790f39"] {
        let reading = crate::read_for_bramble(Some("shop"), &project, [name.to_owned()].into());
        assert_eq!(Vec::from_iter(reading.model.unwrap().volumes.into_keys()), [name]);
    }
}

#[test]
fn nested_folder_is_shared_between_services() {
    let compose = web("volumes: ['./data:/srv']") + "  db:\n    image: db\n    volumes: ['./data/db:/db']\n";
    let model = model(&project(&compose, &[]));
    assert_eq!(
        mounts(&model, "web")[1],
        ("/srv/db".to_owned(), mounts(&model, "db")[0].1.clone())
    );
}

#[test]
fn uploaded_files_become_volumes_only_if_writable() {
    let files = [("conf/a.ini", "a"), ("b.ini", "b")];
    let read_only = model(&project(
        &web("volumes: ['./conf:/a:ro', './b.ini:/b:ro', '/etc/localtime:/c']"),
        &files,
    ));
    assert!(read_only.volumes.is_empty());
    assert!(
        matches!(&mounts(&read_only, "web")[..], [(_, MountSource::Folder(folder)), (_, MountSource::File(_)), (_, MountSource::LocalTime)] if folder.contains_key("a.ini"))
    );
    let writable = model(&project(&web("volumes: ['./conf:/a', './b.ini:/b']"), &files));
    let seeds: Vec<_> = writable
        .volumes
        .values()
        .map(|volume| (volume.file.is_some(), volume.files.len()))
        .collect();
    assert_eq!(seeds, [(true, 0), (false, 1)]);
}

#[test]
fn mounts_cannot_expose_host_files() {
    for options in [
        "{type: none, o: bind, device: /etc}",
        "{type: ext4, device: /dev/sda1}",
    ] {
        let compose = web("volumes: ['v:/v']") + &format!("volumes:\n  v:\n    driver_opts: {options}\n");
        assert!(read(None, &project(&compose, &[])).model.is_none(), "{options}");
    }
    for name in ["../x", "/x", "a//b", "a/./b", "", "file/below"] {
        assert_eq!(
            verdicts(&project(&web(""), &[(name, ""), ("file", "")])),
            [(0, Verdict::Refused)],
            "{name}"
        );
    }
}

#[test]
fn empty_folders_are_preserved_only_inside_the_project() {
    let compose = web("volumes: ['./a:/a', './b:/b:ro']");
    let mut project = project(&compose, &[("b/file", "")]);
    project.empty_folders = ["a/x/y", "b/z"].map(str::to_owned).into();
    let model = model(&project);
    let volume = model.volumes.values().next().unwrap();
    assert_eq!(Vec::from_iter(&volume.empty_folders), ["x/y"]);
    assert!(
        matches!(&mounts(&model, "web")[1].1, MountSource::Folder(files) if files.contains_key("z/.keep"))
    );
    for name in ["a/../../x", "/x", "b/file", "b/file/x"] {
        project.empty_folders = [name.to_owned()].into();
        assert_eq!(verdicts(&project), [(0, Verdict::Refused)], "{name}");
    }
}

#[test]
fn volume_owner_falls_back_to_puid_and_pgid() {
    for (user, owner) in [("", (7, 8)), ("user: 5:6", (5, 6))] {
        let compose = web(&format!(
            "volumes: [./data:/data]\n    environment: [PUID=7, PGID=8]\n    {user}"
        ));
        assert_eq!(
            model(&project(&compose, &[])).volumes["data-3a6eb0790f39"].owner,
            Some(owner)
        );
    }
}
