//! An image is intact only if a board can boot from it: it has the files that its configuration names, and an unchanged
//! system partition.

use std::{fs, io::Read, os::unix::fs::FileExt};

use image_builder::{arch::Arch, fat::Window, inspect::Image};

use crate::bench::{self, assert_refused, check, image, write};

#[test]
fn an_image_is_for_the_boards_whose_device_trees_it_has() {
    let (_bench, image) = image();
    write(&image, "vmlinuz-6.12.1+deb13-arm64", b"kernel");
    let (last, others) = Arch::Arm64.trees().split_last().unwrap();
    for tree in others {
        write(&image, tree, b"tree");
    }
    assert_refused(&image, &format!("{last} is not on the first partition"));
    write(&image, last, b"tree");
    assert_eq!(check(&image), (true, format!("{} is intact\n", image.display())));
}

#[test]
fn every_file_that_the_firmware_loads_must_exist() {
    let (_bench, image) = image();
    let names = ["vmlinuz-a", "initrd.img-a", "overlays/README", "a.dtb"];
    let config = "# kernel=other\n[all]\nkernel=vmlinuz-a\n  initramfs initrd.img-a,overlays/README followkernel\n\
                  [pi2]\ndevice_tree=a.dtb\n[all]\ndevice_tree=\n";
    write(&image, "config.txt", config.as_bytes());
    for name in names.iter().filter(|name| !name.contains('/')) {
        assert_refused(
            &image,
            &format!("config.txt refers to {name}, which is not on the first partition"),
        );
        write(&image, name, b"here");
    }
    assert_eq!(check(&image), (true, format!("{} is intact\n", image.display())));
}

#[test]
fn the_kernel_command_line_must_name_the_system_partition() {
    let (_bench, image) = image();
    for (root, whole) in [
        ("PARTUUID=5049434C-02", true),
        ("/dev/mmcblk0p2", true),
        ("PARTUUID=5049434c-03", false),
        ("PARTUUID=12345678-02", false),
    ] {
        write(
            &image,
            "cmdline.txt",
            format!("quiet root={root} ro\n").as_bytes(),
        );
        match whole {
            true => assert!(check(&image).0, "{root}"),
            false => assert_refused(&image, "PARTUUID=5049434c-02"),
        }
    }
}

#[test]
fn damage_that_the_file_system_check_misses_is_detected() {
    let (_bench, image) = image();
    let opened = Image::open(&image, true).unwrap();
    let mut system = Vec::new();
    Window::new(&opened.file, opened.parts[1])
        .read_to_end(&mut system)
        .unwrap();
    let program = b"builtin/functions";
    let at = system
        .windows(program.len())
        .position(|bytes| bytes == program)
        .unwrap();
    let flip = |byte: u8| {
        let place = opened.parts[1].start + at as u64;
        opened.file.write_all_at(&[byte], place).unwrap();
    };
    flip(b'B');
    assert_refused(&image, "partition 2: it differs from the system that was built");
    flip(b'b');
    assert!(check(&image).0);

    // Foreign images, such as those of pi-gen, have no checksum.
    let told = opened.fat().unwrap();
    told.remove("bramble-image.txt").unwrap();
    flip(b'B');
    assert!(check(&image).0);
}

#[test]
fn a_file_name_that_the_tools_would_misread_is_refused() {
    let (bench, image) = image();
    for name in ["why?.img", "a@@b.img"] {
        let odd = bench.path().join(name);
        fs::rename(&image, &odd).unwrap();
        assert_refused(&odd, "? or @@");
        fs::rename(&odd, &image).unwrap();
        let built = bench::try_build(&bench, &odd, &[]);
        let said = String::from_utf8_lossy(&built.stderr);
        assert!(!built.status.success() && said.contains("? or @@"), "{said}");
    }
}
