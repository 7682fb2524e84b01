//! Works with `preload/simulated.c` to intercept the nodes' system calls.
//!
//! Each simulation runs as a process in its own Linux namespaces, so addresses and paths are the same every time.

use std::{
    env,
    fs::File,
    io::{Read, Write},
    net::Ipv4Addr,
    os::unix::{fs::FileExt, net::UnixListener},
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    sync::LazyLock,
    thread,
    time::Duration,
};

use tempfile::TempPath;

const SEED: &str = "SIMULATED_SEED";

/// Configures loopback to deliver writes immediately, because buffer autotuning and pacing depend on the real clock.
/// The preloaded library assigns all ports. The kernel keeps only two, so that a history fails if it relies on them.
const SETUP_SCRIPT: &str = r#"set -e
    PATH=$PATH:/usr/sbin:/sbin
    mount -t tmpfs tmpfs /run
    ip link set lo up
    cd /proc/sys/net/ipv4
    echo 4194304 4194304 4194304 | tee tcp_rmem >tcp_wmem
    echo 0 | tee tcp_autocorking tcp_moderate_rcvbuf tcp_max_tw_buckets >tcp_slow_start_after_idle
    echo reno >tcp_congestion_control
    echo 65534 65535 >ip_local_port_range
    ulimit -n "$(ulimit -Hn)"
    LD_PRELOAD=$0 exec "$@""#;

/// Starts simulated processes.
pub(crate) struct Simulator {
    library: TempPath,
    program: PathBuf,
}

impl Simulator {
    pub(crate) fn new() -> Self {
        Self {
            library: tests::preload::library("simulated"),
            program: env::current_exe().unwrap(),
        }
    }

    /// Runs this program again, with the same arguments and a [`seed`].
    pub(crate) fn run_this_program(&self, seed: u64) -> ExitStatus {
        Command::new("unshare")
            .args(["--map-root-user", "--net", "--mount", "sh", "-c", SETUP_SCRIPT])
            .args([&*self.library, &*self.program])
            .args(env::args_os().skip(1))
            .env(SEED, seed.to_string())
            .status()
            .expect("util-linux has `unshare`")
    }
}

/// Returns the seed, if this process is simulated.
pub(crate) fn seed() -> Option<u64> {
    env::var(SEED).ok()?.parse().ok()
}

/// Sets the simulated clocks, and records which node is about to run, if any.
pub(crate) fn begin_turn(monotonic: Duration, wall: Duration, node: Option<Ipv4Addr>) {
    static TURN: LazyLock<File> = LazyLock::new(|| File::options().write(true).open("/run/turn").unwrap());
    let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap().to_ne_bytes();
    let address = u64::from(node.map_or(0, Ipv4Addr::to_bits)).to_ne_bytes();
    TURN.write_all_at([nanos(monotonic), nanos(wall), address].as_flattened(), 0)
        .unwrap();
}

/// Replaces every `fsync` of a file or folder with a call to `sync`. The callback returns whether the `fsync` should
/// succeed.
pub(crate) fn on_sync(sync: impl Fn(&Path) -> bool + Send + 'static) {
    let listener = UnixListener::bind("/run/syncs").unwrap();
    thread::spawn(move || {
        for mut caller in listener.incoming().flatten() {
            let mut file = [0; 4];
            caller.read_exact(&mut file).unwrap();
            let path = format!("/proc/self/fd/{}", i32::from_ne_bytes(file));
            caller.write_all(&[sync(path.as_ref()).into()]).unwrap();
        }
    });
}
