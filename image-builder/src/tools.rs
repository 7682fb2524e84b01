//! Finds and runs the external programs that a build needs.

use std::{
    collections::VecDeque,
    env,
    fs::{self, File},
    io::{BufRead, BufReader, Read, Write},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, bail};

/// How many final lines of a failed program's output are included in the error.
const ERROR_TAIL_LINES: usize = 8;

/// A program, and the Debian package that contains it.
pub type Tool = (&'static str, &'static str);

/// The programs needed to assemble an image.
pub const ASSEMBLE: &[Tool] = &[
    ("mke2fs", "e2fsprogs"),
    ("debugfs", "e2fsprogs"),
    ("dumpe2fs", "e2fsprogs"),
    ("e2fsck", "e2fsprogs"),
    ("mkfs.vfat", "dosfstools"),
    ("fsck.vfat", "dosfstools"),
    ("mcopy", "mtools"),
    ("mmd", "mtools"),
    ("mksquashfs", "squashfs-tools"),
    ("unsquashfs", "squashfs-tools"),
    ("dtc", "device-tree-compiler"),
    ("gzip", "gzip"),
    ("tar", "tar"),
    ("xz", "xz-utils"),
];

/// Checks that all `tools` are installed.
///
/// # Errors
/// Lists the missing programs and their packages.
pub fn check(tools: &[Tool]) -> Result<()> {
    let missing: Vec<Tool> = tools
        .iter()
        .copied()
        .filter(|(name, _)| find(name).is_none())
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    let names: Vec<&str> = missing.iter().map(|(name, _)| *name).collect();
    let mut packages: Vec<&str> = missing.iter().map(|(_, package)| *package).collect();
    packages.sort_unstable();
    packages.dedup();
    bail!(
        "missing programs: {}. On Debian or Ubuntu, install them with:\n\n  sudo apt-get install --no-install-recommends {}",
        names.join(", "),
        packages.join(" ")
    )
}

/// Looks for a program in `PATH`, `/usr/sbin` and `/sbin`.
fn find(name: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path)
        .chain(["/usr/sbin".into(), "/sbin".into()])
        .map(|folder| folder.join(name))
        .find(|file| file.is_file())
}

/// Returns a command for `name` with no input, the C locale and UTC.
pub fn command(name: &str) -> Command {
    let mut command = Command::new(find(name).unwrap_or_else(|| name.into()));
    command.stdin(Stdio::null()).env("LC_ALL", "C").env("TZ", "UTC");
    command
}

/// Runs `command` and returns its standard output.
///
/// # Errors
/// If the command cannot be started or fails. The error includes the command's last lines of output.
pub fn run(command: &mut Command) -> Result<String> {
    Ok(String::from_utf8_lossy(&output(command)?).into_owned())
}

/// Like [`run`], for binary output.
///
/// # Errors
/// When the command cannot be started or fails.
pub fn output(command: &mut Command) -> Result<Vec<u8>> {
    let name = command.get_program().to_string_lossy().into_owned();
    let result = command.output().with_context(|| format!("cannot start {name}"))?;
    if !result.status.success() {
        let text =
            String::from_utf8_lossy(&result.stderr).into_owned() + &String::from_utf8_lossy(&result.stdout);
        let last: Vec<&str> = text.trim().lines().rev().take(ERROR_TAIL_LINES).collect();
        let last: Vec<&str> = last.into_iter().rev().collect();
        bail!("{name} failed ({}):\n{}", result.status, last.join("\n"));
    }
    Ok(result.stdout)
}

/// Compresses `file` with gzip, keeping its name.
///
/// # Errors
/// When gzip fails, or the file cannot be written.
pub fn gzip(file: &Path) -> Result<()> {
    let packed = output(command("gzip").args(["--no-name", "--stdout"]).arg(file))?;
    Ok(fs::write(file, packed)?)
}

/// Runs `command` and passes each line of its standard error to `on_line`.
///
/// # Errors
/// If the command cannot be started or fails. The error includes the command's last lines of output.
pub fn follow(command: &mut Command, mut on_line: impl FnMut(&str)) -> Result<()> {
    let name = command.get_program().to_string_lossy().into_owned();
    let mut child = command
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start {name}"))?;
    let mut last = VecDeque::new();
    for text in BufReader::new(child.stderr.take().expect("it was asked for")).split(b'\n') {
        let text = String::from_utf8_lossy(&text?).into_owned();
        on_line(&text);
        if last.len() == ERROR_TAIL_LINES {
            last.pop_front();
        }
        last.push_back(text);
    }
    let status = child.wait()?;
    if !status.success() {
        bail!("{name} failed ({status}):\n{}", Vec::from(last).join("\n"));
    }
    Ok(())
}

/// Compresses `file` to `packed` with xz, and periodically reports progress as a percentage.
///
/// # Errors
/// If a file cannot be read or written, or xz fails.
pub fn pack(file: &Path, packed: &Path, mut on_progress: impl FnMut(u64)) -> Result<()> {
    let mut from = File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
    let to = File::create(packed).with_context(|| format!("cannot write {}", packed.display()))?;
    let length = from.metadata()?.len().max(1);
    // xz cannot know the length of standard input, so it needs an explicit block size to keep several threads busy.
    let mut xz = command("xz")
        .args(["--stdout", "--threads=2", "--block-size=64MiB", "-6"])
        .stdin(Stdio::piped())
        .stdout(to)
        .spawn()
        .context("cannot start xz")?;
    let mut stdin = xz.stdin.take().expect("it was asked for");
    let mut bytes = vec![0; 1 << 20];
    let mut read = 0;
    loop {
        let count = from.read(&mut bytes)?;
        // If xz exits early, its exit status gives the reason.
        if count == 0 || stdin.write_all(&bytes[..count]).is_err() {
            break;
        }
        read += count as u64;
        on_progress(read * 100 / length);
    }
    drop(stdin);
    let status = xz.wait()?;
    if !status.success() {
        bail!(
            "xz failed ({status}): check that there is enough space for {}",
            packed.display()
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_tool_error_includes_the_install_command() {
        let error = check(&[("no-such-program", "no-such-package"), ("sh", "dash")])
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("missing programs: no-such-program."), "{error}");
        assert!(
            error.ends_with("apt-get install --no-install-recommends no-such-package"),
            "{error}"
        );
    }

    #[test]
    fn error_includes_the_last_lines_of_streamed_stderr() {
        let mut lines = Vec::new();
        let script = "for n in 1 2 3 4 5 6 7 8 9; do echo $n >&2; done; echo aside; exit 3";
        let error = follow(command("sh").args(["-c", script]), |line| {
            lines.push(line.to_owned())
        })
        .unwrap_err()
        .to_string();
        assert_eq!(lines.len(), 9);
        assert!(error.ends_with("\n2\n3\n4\n5\n6\n7\n8\n9"), "{error}");
        follow(&mut command("true"), |_| ()).unwrap();
    }

    #[test]
    fn compression_reports_its_progress() {
        let folder = tempfile::tempdir().unwrap();
        let (file, packed) = (folder.path().join("a"), folder.path().join("a.xz"));
        fs::write(&file, vec![7; 3 << 20]).unwrap();
        let mut progress = Vec::new();
        pack(&file, &packed, |percent| progress.push(percent)).unwrap();
        assert_eq!(progress, [33, 66, 100]);
        let unpacked = command("xz").args(["-dc"]).arg(&packed).output().unwrap();
        assert_eq!(unpacked.stdout, fs::read(&file).unwrap());
    }

    #[test]
    fn error_includes_the_output_of_a_failed_program() {
        let error = run(command("sh").args(["-c", "echo no room >&2; exit 3"])).unwrap_err();
        assert!(error.to_string().ends_with("no room"), "{error}");
    }
}
