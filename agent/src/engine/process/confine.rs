//! Confines a process before it becomes a replica: `bramble sandbox --memory … -- program …`.
//!
//! A process can only confine itself, so this code runs in the child, just before it executes the replica's program. It
//! uses one thread and no runtime.

use std::{
    ffi::{OsStr, OsString},
    fs, io,
    os::{
        fd::AsFd,
        unix::{fs::fchown, process::CommandExt},
    },
    path::{Path, PathBuf},
    process::Command,
};

use rustix::{
    fs::{FileType, StatVfsMountFlags, statvfs},
    mount::{MountFlags, MountPropagationFlags, mount, mount_bind_recursive, mount_change, mount_remount},
    process::{Gid, Resource, Rlimit, Signal, Uid, getgid, getppid, getuid, setrlimit},
    thread::UnshareFlags,
};

use super::USER;
use crate::engine::{OOM_SCORE, cpu_group::CpuGroup};

/// Devices that programs expect.
pub(super) const DEVICES: [&str; 5] = ["null", "zero", "random", "urandom", "tty"];

/// The names that programs expect for the standard streams and terminals in `/dev`, and their targets.
pub(super) const STREAMS: [(&str, &str); 5] = [
    ("ptmx", "pts/ptmx"),
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
];

/// Path of a replica's secrets, below its root.
pub(super) const SECRETS: &str = "var/openfaas/secrets";

/// Path of the source code of a replica's function, below its root.
pub(super) const SOURCE: &str = "home/app/function";

/// The maximum number of processes for all replicas on a machine, if they run as a dedicated user.
const MAX_PROCESSES: u64 = 4096;

/// How a process is confined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    /// The directory of the control group to join.
    pub(super) cgroup: Option<PathBuf>,
    /// The memory limit per process, in bytes.
    pub(super) memory: Option<u64>,
    /// The limit on open files per process.
    pub(super) files: Option<u64>,
    /// The process's root directory. Setting it also creates new namespaces.
    pub(super) root: Option<PathBuf>,
    /// The directory to mount as `/tmp`.
    pub(super) tmp: Option<PathBuf>,
    /// The directory to mount as `/var/openfaas/secrets`.
    pub(super) secrets: Option<PathBuf>,
    /// The directory to mount as `/home/app/function`.
    pub(super) source: Option<PathBuf>,
    /// Host files and directories that the process can read at the same paths.
    pub(super) shared: Vec<PathBuf>,
    /// Host directories to mount read-only, each with the path at which the process sees it.
    pub(super) mounts: Vec<(PathBuf, PathBuf)>,
    /// The host name that the process sees.
    pub(super) hostname: Option<String>,
    /// The user id to run as.
    pub(super) user: Option<u32>,
    /// The process whose exit also kills this one.
    pub(super) die_with: Option<u32>,
    /// The program to run, with its arguments.
    pub(super) program: Vec<OsString>,
}

impl Settings {
    /// Converts the settings to arguments for [`exec`].
    pub(super) fn arguments(&self) -> Vec<OsString> {
        let text = |value: &dyn ToString| OsString::from(value.to_string());
        let options = [
            ("--cgroup", self.cgroup.clone().map(PathBuf::into_os_string)),
            ("--memory", self.memory.as_ref().map(|v| text(v))),
            ("--files", self.files.as_ref().map(|v| text(v))),
            ("--root", self.root.as_ref().map(|v| v.clone().into_os_string())),
            ("--tmp", self.tmp.as_ref().map(|v| v.clone().into_os_string())),
            (
                "--secrets",
                self.secrets.as_ref().map(|v| v.clone().into_os_string()),
            ),
            (
                "--source",
                self.source.as_ref().map(|v| v.clone().into_os_string()),
            ),
            ("--hostname", self.hostname.as_ref().map(|v| text(v))),
            ("--user", self.user.as_ref().map(|v| text(v))),
            ("--die-with", self.die_with.as_ref().map(|v| text(v))),
        ];
        let options = options
            .into_iter()
            .filter_map(|(name, value)| Some([OsString::from(name), value?]));
        let shared = self.shared.iter();
        let shared = shared.map(|path| ["--share".into(), path.clone().into_os_string()]);
        let mounts = self
            .mounts
            .iter()
            .map(|(host, inside)| format!("{}:{}", host.display(), inside.display()));
        options
            .chain(shared)
            .chain(mounts.map(|mount| ["--mount".into(), mount.into()]))
            .flatten()
            .chain([OsString::from("--")])
            .chain(self.program.iter().cloned())
            .collect()
    }

    fn parse(arguments: impl IntoIterator<Item = OsString>) -> io::Result<Self> {
        let invalid =
            |argument: &OsStr| io::Error::other(format!("sandbox: invalid argument {}", argument.display()));
        let mut settings = Self::default();
        let mut arguments = arguments.into_iter();
        while let Some(name) = arguments.next() {
            if name == "--" {
                settings.program = arguments.collect();
                break;
            }
            let value = arguments.next().ok_or_else(|| invalid(&name))?;
            let text = value.to_str().ok_or_else(|| invalid(&value));
            match name.to_str() {
                Some("--memory") => settings.memory = Some(text?.parse().map_err(|_| invalid(&value))?),
                Some("--files") => settings.files = Some(text?.parse().map_err(|_| invalid(&value))?),
                Some("--cgroup") => settings.cgroup = Some(value.into()),
                Some("--root") => settings.root = Some(value.into()),
                Some("--tmp") => settings.tmp = Some(value.into()),
                Some("--secrets") => settings.secrets = Some(value.into()),
                Some("--source") => settings.source = Some(value.into()),
                Some("--share") => settings.shared.push(value.into()),
                Some("--mount") => {
                    let (host, inside) = text?.rsplit_once(':').ok_or_else(|| invalid(&value))?;
                    settings.mounts.push((host.into(), inside.into()));
                }
                Some("--hostname") => settings.hostname = Some(text?.to_owned()),
                Some("--user") => settings.user = Some(text?.parse().map_err(|_| invalid(&value))?),
                Some("--die-with") => settings.die_with = Some(text?.parse().map_err(|_| invalid(&value))?),
                _ => return Err(invalid(&name)),
            }
        }
        if settings.program.is_empty() {
            return Err(io::Error::other("sandbox: nothing to run"));
        }
        Ok(settings)
    }
}

/// Adds arguments to `command` that put every replica in `group`. Adds nothing if the group has no CPU cap.
pub(crate) fn with_cpu_group(group: &CpuGroup, command: &[OsString]) -> Vec<OsString> {
    let option = group.cap().map(|_| ["--cgroup".into(), group.folder().into()]);
    command
        .iter()
        .cloned()
        .chain(option.into_iter().flatten())
        .collect()
}

/// Confines this process, and executes the program in `arguments`. Returns only on failure.
pub fn exec(arguments: impl IntoIterator<Item = OsString>) -> io::Error {
    match Settings::parse(arguments).and_then(|settings| confine(&settings).map(|()| settings)) {
        Ok(Settings { program, .. }) => Command::new(&program[0]).args(&program[1..]).exec(),
        Err(error) => error,
    }
}

fn confine(settings: &Settings) -> io::Result<()> {
    let failed_to =
        |action: &'static str| move |error| io::Error::other(format!("sandbox: failed to {action}: {error}"));
    // Replaces the OOM score inherited from the node, so that the replica is killed first. The other limits still apply
    // if this is denied.
    _ = fs::write("/proc/self/oom_score_adj", OOM_SCORE.to_string());
    if let Some(cgroup) = &settings.cgroup {
        fs::write(cgroup.join("cgroup.procs"), "0").map_err(failed_to("join the node's control group"))?;
    }
    if let Some(root) = &settings.root {
        isolate(root, settings).map_err(failed_to("isolate the replica"))?;
    }
    if let Some(user) = settings.user {
        become_user(user).map_err(failed_to("drop root privileges"))?;
    }
    rustix::thread::set_no_new_privs(true)
        .map_err(io::Error::from)
        .map_err(failed_to("forbid new privileges"))?;
    let limit = |resource, max| {
        setrlimit(
            resource,
            Rlimit {
                current: Some(max),
                maximum: Some(max),
            },
        )
    };
    limit(Resource::Core, 0)
        .map_err(io::Error::from)
        .map_err(failed_to("disable core dumps"))?;
    if settings.user.is_some() {
        limit(Resource::Nproc, MAX_PROCESSES)
            .map_err(io::Error::from)
            .map_err(failed_to("limit processes"))?;
    }
    if let Some(files) = settings.files {
        limit(Resource::Nofile, files)
            .map_err(io::Error::from)
            .map_err(failed_to("limit open files"))?;
    }
    if let Some(memory) = settings.memory {
        // Limits memory that is written to, not memory that is merely reserved: allocators reserve far more than they
        // use.
        limit(Resource::Data, memory)
            .map_err(io::Error::from)
            .map_err(failed_to("limit memory"))?;
    }
    if let Some(parent) = settings.die_with {
        // Set the parent-death signal after switching users, because switching users clears it.
        rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
            .map_err(io::Error::from)
            .map_err(failed_to("set the parent-death signal"))?;
        let actual_parent = getppid().and_then(|pid| u32::try_from(pid.as_raw_nonzero().get()).ok());
        if actual_parent != Some(parent) {
            return Err(io::Error::other("sandbox: the node has exited"));
        }
    }
    Ok(())
}

/// Gives the process separate mount, UTS and IPC namespaces, with or without root privileges.
fn isolate(root: &Path, settings: &Settings) -> io::Result<()> {
    let (user, group) = (getuid(), getgid());
    let mut namespaces = UnshareFlags::NEWNS | UnshareFlags::NEWUTS | UnshareFlags::NEWIPC;
    let is_unprivileged = settings.user.is_none();
    if is_unprivileged {
        // Without privileges, the other namespaces can be created only inside a new user namespace.
        namespaces |= UnshareFlags::NEWUSER;
    }
    #[expect(
        deprecated,
        reason = "unsafe only for file descriptor tables, which stay shared"
    )]
    rustix::thread::unshare(namespaces)?;
    if is_unprivileged {
        // Root gets another id inside, because it would otherwise keep the capabilities to leave its root directory.
        let map = |id| format!("{} {id} 1", if id == 0 { USER } else { id });
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", map(user.as_raw()))?;
        fs::write("/proc/self/gid_map", map(group.as_raw()))?;
    }
    mount_change("/", MountPropagationFlags::REC | MountPropagationFlags::PRIVATE)?;
    mount_bind_recursive("/proc", root.join("proc"))?;
    for device in DEVICES {
        mount_bind_recursive(Path::new("/dev").join(device), root.join("dev").join(device))?;
    }
    // A failure is ignored, because only console runs need terminals, and they report their own error.
    let flags = MountFlags::NOSUID | MountFlags::NOEXEC;
    _ = mount(
        "devpts",
        root.join("dev/pts"),
        "devpts",
        flags,
        c"ptmxmode=0666,max=32",
    );
    if let Some(tmp) = &settings.tmp {
        mount_bind_recursive(tmp, root.join("tmp"))?;
    }
    if let Some(secrets) = &settings.secrets {
        mount_read_only(secrets, &root.join(SECRETS))?;
    }
    if let Some(source) = &settings.source {
        mount_read_only(source, &root.join(SOURCE))?;
    }
    for path in &settings.shared {
        mount_read_only(path, &path_in_root(root, path))?;
    }
    for (host, inside) in &settings.mounts {
        mount_read_only(host, &path_in_root(root, inside))?;
    }
    if let Some(hostname) = &settings.hostname {
        rustix::system::sethostname(hostname.as_bytes())?;
    }
    rustix::process::chroot(root)?;
    rustix::process::chdir("/tmp")?;
    Ok(())
}

/// Returns the location under `root` that a replica sees as `path`.
pub(super) fn path_in_root(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

/// Mounts a file or directory read-only, even for its owner.
fn mount_read_only(from: &Path, to: &Path) -> io::Result<()> {
    mount_bind_recursive(from, to)?;
    // Keep the mount's existing restrictions, such as `nosuid`, because a remount in a user namespace must not drop
    // them.
    let restrictions = statvfs(to)?.f_flag;
    let mut flags = MountFlags::BIND | MountFlags::RDONLY;
    flags.set(
        MountFlags::NOSUID,
        restrictions.contains(StatVfsMountFlags::NOSUID),
    );
    flags.set(MountFlags::NODEV, restrictions.contains(StatVfsMountFlags::NODEV));
    flags.set(
        MountFlags::NOEXEC,
        restrictions.contains(StatVfsMountFlags::NOEXEC),
    );
    mount_remount(to, flags, "")?;
    Ok(())
}

fn become_user(user: u32) -> io::Result<()> {
    chown_pipes(user)?;
    rustix::thread::set_thread_groups(&[])?;
    rustix::thread::set_thread_gid(Gid::from_raw(user))?;
    rustix::thread::set_thread_uid(Uid::from_raw(user))?;
    // Verifies the switch, because nothing after this may run as root.
    if getuid().as_raw() == user {
        Ok(())
    } else {
        Err(io::Error::other("switching users had no effect"))
    }
}

/// Makes `user` the owner of this process's standard stream pipes, so that it can open them by name, such as
/// `/dev/stderr`.
fn chown_pipes(user: u32) -> io::Result<()> {
    let (input, output, errors) = (io::stdin(), io::stdout(), io::stderr());
    for stream in [input.as_fd(), output.as_fd(), errors.as_fd()] {
        let mode = rustix::fs::fstat(stream)?.st_mode;
        // Change only pipes. Other files, such as `/dev/null`, must keep their owner.
        if FileType::from_raw_mode(mode) == FileType::Fifo {
            fchown(stream, Some(user), Some(user))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_round_trip_through_arguments() {
        let settings = Settings {
            cgroup: Some("/sys/fs/cgroup/pi.slice".into()),
            memory: Some(64 << 20),
            files: Some(1024),
            root: Some("/run/root".into()),
            tmp: Some("/run/r7".into()),
            secrets: Some("/run/secrets/env".into()),
            source: Some("/run/sources/env".into()),
            shared: vec!["/usr/bin/python3.13".into(), "/usr/lib/python3.13".into()],
            mounts: vec![("/usr/lib/arm".into(), "/opt/kit/lib".into())],
            hostname: Some("env-r7".to_owned()),
            user: Some(12_000),
            die_with: Some(42),
            program: vec!["fwatchdog".into(), "--memory".into()],
        };
        assert_eq!(Settings::parse(settings.arguments()).unwrap(), settings);
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for arguments in [
            vec![],
            vec!["--"],
            vec!["--memory", "much", "--", "x"],
            vec!["--colour", "red", "--", "x"],
        ] {
            let arguments: Vec<OsString> = arguments.into_iter().map(OsString::from).collect();
            assert!(Settings::parse(arguments).is_err());
        }
    }
}
