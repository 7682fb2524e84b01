//! Tests that an image passes `check` only if a board can boot from it. Every file named in the boot configuration must
//! exist, and the system partition must be unchanged.

use std::{fs, io::Read, os::unix::fs::FileExt, path::Path};

use image_builder::{arch::Arch, fat::Window, inspect::Image};

use crate::bench::{self, assert_refused, check, image, write, write_nested};

#[track_caller]
fn assert_intact(image: &Path) {
    assert_eq!(check(image), (true, format!("{} is intact\n", image.display())));
}

/// Adds a kernel and all device trees but one to `folder`. Returns the name of the omitted tree.
fn add_kernel(image: &Path, folder: &str) -> &'static str {
    write_nested(image, &format!("{folder}vmlinuz-6.12.1+deb13-arm64"), b"kernel");
    let (last, others) = Arch::Arm64.device_trees().split_last().unwrap();
    for tree in others {
        write_nested(image, &format!("{folder}{tree}"), b"tree");
    }
    last
}

#[test]
fn every_board_needs_its_device_tree_beside_the_kernel() {
    for ((_bench, image), folder) in [(image(), "a/"), (bench::image_without_slots(3), "")] {
        let last = add_kernel(&image, folder);
        let config = format!("os_prefix={folder}\nkernel=vmlinuz-6.12.1+deb13-arm64\n");
        write(&image, "config.txt", config.as_bytes());
        assert_refused(&image, &format!("{folder}{last} is not on the first partition"));
        write_nested(&image, &format!("{folder}{last}"), b"tree");
        assert_intact(&image);
    }
}

#[test]
fn every_file_that_the_firmware_loads_must_exist() {
    let (_bench, image) = image();
    write_nested(&image, &format!("a/{}", add_kernel(&image, "a/")), b"tree");
    let config = "os_prefix=a/\n# kernel=other\n[all]\nkernel=vmlinuz-pi5\n  initramfs initrd,overlays/README followkernel\n\
                  [pi2]\ndevice_tree=a.dtb\n[all]\ndevice_tree=\n";
    write(&image, "config.txt", config.as_bytes());
    for name in ["a/vmlinuz-pi5", "a/initrd", "a/a.dtb"] {
        assert_refused(
            &image,
            &format!("config.txt refers to {name}, which is not on the first partition"),
        );
        write_nested(&image, name, b"here");
    }
    assert_refused(&image, "a/bcm2712-rpi-5-b.dtb is not on the first partition");
    write_nested(&image, "a/bcm2712-rpi-5-b.dtb", b"tree");
    assert_intact(&image);
}

#[test]
fn check_examines_the_system_partition_selected_in_config_txt() {
    let (_bench, image) = image();
    write(&image, "config.txt", b"os_prefix=b/\n");
    assert_refused(&image, "b/cmdline.txt is not on the first partition");
    assert_refused(&image, "partition 3: ");
}

#[test]
fn build_fails_if_the_system_exceeds_its_partition() {
    let bench = bench::bench_with(|root| {
        let mut noise = fs::File::open("/dev/urandom").unwrap().take(9 << 20);
        std::io::copy(&mut noise, &mut fs::File::create(root.join("noise")).unwrap()).unwrap();
    });
    let built = bench::try_build(&bench, &bench.path().join("x.img"), &["--quick"]);
    let stderr = String::from_utf8_lossy(&built.stderr);
    assert!(
        !built.status.success() && stderr.contains("--slot-size"),
        "{stderr}"
    );
}

#[test]
fn kernel_command_line_must_name_the_system_partition() {
    let (_bench, image) = image();
    for (root, is_valid) in [
        ("PARTUUID=5049434C-02", true),
        ("/dev/mmcblk0p2", true),
        ("PARTUUID=5049434c-03", false),
        ("PARTUUID=12345678-02", false),
    ] {
        write_nested(
            &image,
            "a/cmdline.txt",
            format!("quiet root={root} ro\n").as_bytes(),
        );
        if is_valid {
            assert!(check(&image).0, "{root}")
        } else {
            assert_refused(&image, "PARTUUID=5049434c-02")
        }
    }
}

#[test]
fn checksum_detects_corruption_that_fsck_misses() {
    for (_bench, image) in [image(), bench::image_without_slots(3)] {
        let opened = Image::open(&image, true).unwrap();
        let mut system = Vec::new();
        let partition = Window::new(&opened.file, opened.parts[1]);
        partition.take(80 << 20).read_to_end(&mut system).unwrap();
        let program = b"builtin/functions";
        // In SquashFS, the compressed contents of the files follow the superblock.
        let at = if opened.has_slots() {
            200
        } else {
            system
                .windows(program.len())
                .position(|bytes| bytes == program)
                .unwrap()
        };
        let set = |byte: u8| {
            let offset = opened.parts[1].start + at as u64;
            opened.file.write_all_at(&[byte], offset).unwrap();
        };
        set(!system[at]);
        assert_refused(&image, "partition 2: it differs from the system that was built");
        set(system[at]);
        assert_intact(&image);

        // Images from other tools, such as pi-gen, have no checksum.
        opened.fat().unwrap().remove("bramble-image.txt").unwrap();
        set(!system[at]);
        assert_intact(&image);
    }
}

#[test]
fn checksum_is_skipped_after_a_system_update() {
    let (_bench, image) = image();
    let opened = Image::open(&image, true).unwrap();
    opened
        .file
        .write_all_at(b"new", opened.parts[1].start + 200)
        .unwrap();
    write_nested(
        &image,
        "a/cmdline.txt",
        b"root=PARTUUID=5049434c-02 bramble.system=99.0.0\n",
    );
    assert_intact(&image);
}

#[test]
fn image_names_with_unsupported_characters_are_refused() {
    let (bench, image) = image();
    for name in ["why?.img", "a@@b.img"] {
        let odd = bench.path().join(name);
        fs::rename(&image, &odd).unwrap();
        assert_refused(&odd, "? or @@");
        fs::rename(&odd, &image).unwrap();
        let built = bench::try_build(&bench, &odd, &[]);
        let stderr = String::from_utf8_lossy(&built.stderr);
        assert!(!built.status.success() && stderr.contains("? or @@"), "{stderr}");
    }
}
