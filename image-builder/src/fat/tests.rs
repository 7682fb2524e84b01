//! Tests creating, reading and writing FAT partitions, including damaged ones.

use std::fs;

use super::*;
use crate::{layout, tools};

/// Creates a card whose first partition has `config.txt` and a folder.
fn card() -> (tempfile::TempDir, File, Partition) {
    let dir = tempfile::tempdir().unwrap();
    let [part, root, ..] = layout::plan(layout::MIB, layout::MIB);
    let image = dir.path().join("card.img");
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(&image)
        .unwrap();
    file.set_len(root.end()).unwrap();
    let boot = dir.path().join("boot");
    fs::create_dir_all(boot.join("overlays")).unwrap();
    fs::write(boot.join("config.txt"), "gpu_mem=16\n").unwrap();
    fs::write(boot.join("overlays/A rather long name.dtbo"), "x").unwrap();
    make(&image, part, &boot).unwrap();
    (dir, file, part)
}

fn fsck_errors(file: &File, part: Partition) -> String {
    let partition = tempfile::NamedTempFile::new().unwrap();
    io::copy(&mut Window::new(file, part), &mut partition.as_file()).unwrap();
    match tools::run(tools::command("fsck.vfat").arg("-n").arg(partition.path())) {
        Ok(_) => String::new(),
        Err(error) => error.to_string(),
    }
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn written_files_can_be_read_back() {
    let (_dir, file, part) = card();
    let fat = Fat::open(&file, part).unwrap();
    let before = fat.free().unwrap();
    fat.write("bramble.toml", &[b'#'; 5000]).unwrap();
    fat.write("bramble.toml", b"short").unwrap();
    fat.write("CONFIG.TXT", b"").unwrap();
    assert_eq!(fat.read("Bramble.toml").unwrap(), b"short");
    assert_eq!(fat.read("config.txt").unwrap(), b"");
    assert_eq!(
        fat.files().unwrap(),
        [
            ("bramble.toml".to_owned(), 5),
            ("config.txt".to_owned(), 0),
            ("overlays/A rather long name.dtbo".to_owned(), 1)
        ]
    );
    assert_eq!(
        fat.free().unwrap(),
        before,
        "one cluster was allocated and one was freed"
    );
    fat.close().unwrap();
    assert_eq!(fsck_errors(&file, part), "");

    let mut before = vec![1; usize::try_from(part.start).unwrap()];
    (&file).seek(SeekFrom::Start(0)).unwrap();
    (&file).read_exact(&mut before).unwrap();
    assert!(before.iter().all(|byte| *byte == 0));
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn failed_write_leaves_the_files_unchanged() {
    let (_dir, file, part) = card();
    let fat = Fat::open(&file, part).unwrap();
    fat.write("bramble.toml", b"old").unwrap();
    // All but one cluster is used.
    let free = usize::try_from(fat.free().unwrap()).unwrap();
    fat.write("full", &vec![1; free - 1024]).unwrap();
    let before = (fat.files().unwrap(), fat.free().unwrap());
    for name in ["bramble.toml", "another rather long name.toml"] {
        fat.write(name, &[b'#'; 5000]).unwrap_err();
        assert_eq!((fat.files().unwrap(), fat.free().unwrap()), before, "{name}");
    }
    assert_eq!(fat.read("bramble.toml").unwrap(), b"old");
    fat.write("bramble.toml", b"new").unwrap();
    assert_eq!(fat.read("bramble.toml").unwrap(), b"new");
    assert_eq!(fat.free().unwrap(), before.1);
    assert_eq!(fsck_errors(&file, part), "");
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn leftover_temporary_file_is_overwritten() {
    let (_dir, file, part) = card();
    let fat = Fat::open(&file, part).unwrap();
    fat.write("bramble.toml.new", &[b'#'; 5000]).unwrap();
    fat.write("bramble.toml", b"short").unwrap();
    assert_eq!(fat.read("bramble.toml").unwrap(), b"short");
    fat.read("bramble.toml.new").unwrap_err();
    assert_eq!(fsck_errors(&file, part), "");
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn removing_a_file_frees_its_space() {
    let (_dir, file, part) = card();
    let fat = Fat::open(&file, part).unwrap();
    let before = (fat.files().unwrap(), fat.free().unwrap());
    fat.write("bramble.toml.txt", &[b'#'; 5000]).unwrap();
    fat.remove("BRAMBLE.toml.txt").unwrap();
    assert_eq!((fat.files().unwrap(), fat.free().unwrap()), before);
    let error = fat.remove("bramble.toml.txt").unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::NotFound);
    assert_eq!(fsck_errors(&file, part), "");
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn names_that_differ_only_in_case_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let image = dir.path().join("card.img");
    let [part, root, ..] = layout::plan(layout::MIB, layout::MIB);
    File::create(&image).unwrap().set_len(root.end()).unwrap();
    let boot = dir.path().join("boot");
    fs::create_dir(&boot).unwrap();
    for name in ["config.txt", "CONFIG.txt"] {
        fs::write(boot.join(name), "x").unwrap();
    }
    let error = make(&image, part, &boot).unwrap_err().to_string();
    assert!(error.contains("/config.txt differs"), "{error}");
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn root_folder_grows_when_it_is_full() {
    let (_dir, file, part) = card();
    let fat = Fat::open(&file, part).unwrap();
    for number in 0..60 {
        fat.write(&format!("settings of class {number}"), b"x").unwrap();
    }
    assert_eq!(fat.files().unwrap().len(), 62);
    assert_eq!(fsck_errors(&file, part), "");
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn folder_cycle_is_reported_as_damage() {
    let (_dir, file, part) = card();
    let mut tables = Fat { file: &file, part }.tables().unwrap();
    let root_offset = tables.shape.cluster_offset(tables.shape.root);
    let root = {
        let chain = tables.table.chain(tables.shape.root).unwrap();
        tables.clusters(&chain).unwrap()
    };
    let at = root.windows(8).position(|name| name == b"OVERLAYS").unwrap() as u64;
    tables
        .window
        .seek(SeekFrom::Start(root_offset + at + 26))
        .unwrap();
    tables.window.write_all(&2_u16.to_le_bytes()).unwrap();
    let error = Fat::open(&file, part).unwrap().files().unwrap_err().to_string();
    assert!(error.contains("overlays contains itself"), "{error}");
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn file_that_overlaps_another_cannot_be_modified() {
    let (_dir, file, part) = card();
    let fat = Fat::open(&file, part).unwrap();
    fat.write("A.TXT", b"a").unwrap();
    let mut tables = fat.tables().unwrap();
    let root = tables.folder_bytes(tables.shape.root).unwrap();
    let at = root.windows(11).position(|name| name == b"A       TXT").unwrap() as u64;
    let field = tables.shape.cluster_offset(tables.shape.root) + at + 26;
    // Try the clusters of a sibling file, a folder, a file in that folder, and the root folder.
    let others = tables
        .walk()
        .unwrap()
        .into_iter()
        .filter(|(path, _)| path != "A.TXT");
    for cluster in others
        .map(|(_, entry)| entry.first_cluster)
        .chain([tables.shape.root])
    {
        tables.window.seek(SeekFrom::Start(field)).unwrap();
        tables.window.write_all(&cluster.to_le_bytes()[..2]).unwrap();
        for refused in [fat.write("A.TXT", b"b"), fat.remove("A.TXT")] {
            let error = refused.unwrap_err().to_string();
            assert!(error.contains("shares clusters"), "{error}");
        }
    }
    assert_eq!(fat.read("config.txt").unwrap(), b"gpu_mem=16\n");
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn write_fails_if_the_first_allocation_table_is_inactive() {
    let (_dir, file, part) = card();
    let fat = Fat::open(&file, part).unwrap();
    for flags in [0x81, 0xff] {
        let mut window = Window::new(&file, part);
        window.seek(SeekFrom::Start(40)).unwrap();
        window.write_all(&[flags]).unwrap();
        let error = fat.write("bramble.toml", b"x").unwrap_err().to_string();
        assert!(error.contains("allocation table is not in use"), "{error}");
        assert_eq!(fat.read("config.txt").unwrap(), b"gpu_mem=16\n");
    }
}

#[test]
#[ignore = "needs dosfstools and mtools; `make test` runs it"]
fn random_data_in_the_root_folder_does_not_panic() {
    let (_dir, file, part) = card();
    let fat = Fat::open(&file, part).unwrap();
    let mut tables = fat.tables().unwrap();
    let mut state = 1_u32;
    for _ in 0..200 {
        let noise: Vec<u8> = (0..tables.shape.cluster_bytes)
            .map(|_| {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                state.to_le_bytes()[3]
            })
            .collect();
        let root = tables.shape.cluster_offset(tables.shape.root);
        tables.window.seek(SeekFrom::Start(root)).unwrap();
        tables.window.write_all(&noise).unwrap();
        _ = fat.files();
        _ = fat.read("bramble.toml");
        _ = fat.free();
        fat.write("bramble.toml", b"x").unwrap_err();
    }
}
