//! Simulated hardware faults and their expected warnings, shared with the end-to-end tests.

use hardware::Code;

/// Paths below a root directory, and their contents.
pub(crate) type Files = &'static [(&'static str, &'static str)];

/// A fault to apply to a healthy board.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// Overwrites these kernel files.
    Files(Files),
    /// Removes this file.
    MissingFile(&'static str),
    /// Sets the free bytes on a 30 GB card. This cannot be faked with a file, because it comes from `statvfs`.
    FreeSpace(#[allow(dead_code, reason = "tests of whole brambles cannot fill a card")] u64),
    /// Sets the card's measured write latency. The node stores that measurement in a separate file.
    Card {
        /// Median time of small writes.
        p50_ms: u64,
        /// The 99th percentile time of small writes.
        p99_ms: u64,
    },
}

/// The files of a healthy Pi 4 B with Raspberry Pi's kernel.
pub(crate) const HEALTHY: Files = &[
    (
        "proc/cpuinfo",
        "Revision : b03114\nModel : Raspberry Pi 4 Model B Rev 1.4\n",
    ),
    ("proc/sys/kernel/arch", "aarch64\n"),
    ("proc/self/smaps", "KernelPageSize:        4 kB\n"),
    ("proc/uptime", "90000.00 300000.00\n"),
    ("proc/loadavg", "0.10 0.20 0.30 1/100 1000\n"),
    (
        "proc/meminfo",
        "MemTotal:  1900000 kB\nMemAvailable:  1500000 kB\n",
    ),
    (
        "proc/pressure/memory",
        "some avg10=0.00 avg60=0.00 avg300=0.00 total=0\n",
    ),
    (
        "proc/self/mountinfo",
        "1 0 179:2 / / rw,noatime - ext4 /dev/root rw\n",
    ),
    ("sys/fs/cgroup/cgroup.controllers", "cpuset cpu io memory pids\n"),
    ("sys/class/thermal/thermal_zone0/type", "cpu-thermal\n"),
    ("sys/class/thermal/thermal_zone0/temp", "45000\n"),
    ("sys/class/hwmon/hwmon1/name", "rpi_volt\n"),
    ("sys/class/hwmon/hwmon1/in0_lcrit_alarm", "0\n"),
    (
        "sys/bus/platform/drivers/raspberrypi-firmware/soc:firmware/get_throttled",
        "0\n",
    ),
    ("sys/dev/block/179:2/uevent", "DEVNAME=mmcblk0p2\n"),
    ("sys/block/mmcblk0/mmcblk0p2/partition", "2\n"),
    ("sys/block/mmcblk0/size", "62333952\n"),
    ("sys/block/mmcblk0/stat", "0 0 0 0 0 0 4000000 0\n"),
    ("sys/block/mmcblk0/device/type", "SD\n"),
    ("sys/fs/ext4/mmcblk0p2/errors_count", "0\n"),
    ("sys/class/net/eth0/device/uevent", ""),
    ("sys/class/net/eth0/operstate", "up\n"),
    ("sys/class/net/eth0/speed", "1000\n"),
    ("run/systemd/timesync/synchronized", ""),
];

const THROTTLED: &str = "sys/bus/platform/drivers/raspberrypi-firmware/soc:firmware/get_throttled";
pub(crate) const TEMPERATURE: &str = "sys/class/thermal/thermal_zone0/temp";

/// A simulated fault, the resulting warning, and a fragment of its text.
pub(crate) type Case = (Fault, Code, &'static str);

/// One case for each fault.
pub(crate) const CASES: &[Case] = &[
    (
        Fault::Files(&[("sys/class/hwmon/hwmon1/in0_lcrit_alarm", "1\n")]),
        Code::PowerLow,
        "is too weak. The Pi may crash",
    ),
    (
        Fault::Files(&[(THROTTLED, "50005\n")]),
        Code::PowerLow,
        "power supply designed for this model",
    ),
    (
        Fault::Files(&[(THROTTLED, "50000\n")]),
        Code::PowerDipped,
        "at some point since it started",
    ),
    (
        Fault::Files(&[(TEMPERATURE, "80200\n")]),
        Code::Hot,
        "80 °C and will soon have to slow down",
    ),
    (
        Fault::Files(&[(TEMPERATURE, "86000\n")]),
        Code::TooHot,
        "heat sink or a fan",
    ),
    (
        Fault::Files(&[(THROTTLED, "80008\n")]),
        Code::Slowed,
        "does no harm",
    ),
    (
        Fault::Files(&[(THROTTLED, "4\n")]),
        Code::Slowed,
        "firmware has slowed it down",
    ),
    (
        Fault::Files(&[("proc/cpuinfo", "Revision : a020d3\n"), (TEMPERATURE, "63000\n")]),
        Code::Slowed,
        "above 60 °C",
    ),
    (
        Fault::Files(&[(
            "proc/self/mountinfo",
            "1 0 179:2 / / rw - ext4 /dev/root ro,errors=remount-ro\n",
        )]),
        Code::CardReadOnly,
        "write the image to a new card",
    ),
    (
        Fault::Files(&[
            (
                "etc/fstab",
                "# all\nPARTUUID=ab-02  /  ext4  defaults,noatime  0  1\n",
            ),
            (
                "proc/self/mountinfo",
                "1 0 179:2 / / ro - ext4 /dev/root ro\n2 1 179:3 / /tmp rw - ext4 /dev/mmcblk0p3 rw\n",
            ),
        ]),
        Code::RootReadOnly,
        "system partition has become read-only",
    ),
    (
        Fault::Files(&[("sys/fs/ext4/mmcblk0p2/errors_count", "1\n")]),
        Code::CardErrors,
        "A file system error was found",
    ),
    (
        Fault::Files(&[("sys/fs/ext4/mmcblk0p2/errors_count", "7\n")]),
        Code::CardErrors,
        "7 file system errors were found",
    ),
    (
        Fault::Files(&[
            ("sys/block/mmcblk0/device/type", "MMC\n"),
            ("sys/block/mmcblk0/device/life_time", "0x02 0x09\n"),
        ]),
        Code::CardWorn,
        "used 90% of its rated life",
    ),
    (
        Fault::Files(&[
            ("sys/block/mmcblk0/device/type", "MMC\n"),
            ("sys/block/mmcblk0/device/pre_eol_info", "0x02\n"),
        ]),
        Code::CardWorn,
        "almost no spare blocks",
    ),
    (
        Fault::Files(&[("sys/block/mmcblk0/stat", "0 0 0 0 0 0 90000000 0\n")]),
        Code::CardBusy,
        "42.9 GiB since it started",
    ),
    (
        Fault::Files(&[("proc/meminfo", "MemTotal:  1900000 kB\nMemAvailable:  50000 kB\n")]),
        Code::MemoryLow,
        "with 48 MiB left. Scale down",
    ),
    (
        Fault::Files(&[(
            "proc/pressure/memory",
            "some avg10=0.00 avg60=34.20 avg300=0.00 total=0\n",
        )]),
        Code::MemoryPressure,
        "34% of their time waiting for memory",
    ),
    (
        Fault::Files(&[("proc/loadavg", "3000.00 2100.00 900.00 9/100 1000\n")]),
        Code::Overloaded,
        "2100 processes are competing for ",
    ),
    (
        Fault::Files(&[("sys/fs/cgroup/cgroup.controllers", "cpuset cpu io pids\n")]),
        Code::MemoryLimitsOff,
        "cgroup_enable=memory",
    ),
    (
        Fault::Files(&[("sys/class/net/eth0/speed", "10\n")]),
        Code::NetworkSlow,
        "only 10 Mbit/s. Try another cable",
    ),
    (
        Fault::Files(&[
            ("sys/class/net/eth0/operstate", "down\n"),
            ("sys/class/net/eth0/speed", "-1\n"),
            ("sys/class/net/wlan0/device/uevent", ""),
            ("sys/class/net/wlan0/wireless/x", ""),
            ("sys/class/net/wlan0/operstate", "up\n"),
            ("proc/net/wireless", " wlan0: 0000   20.  -82.  -256\n"),
        ]),
        Code::WifiWeak,
        "weak (-82 dBm). Move it closer",
    ),
    (
        Fault::Files(&[("run/bramble/wifi-clients", "6")]),
        Code::AccessPointLimit,
        "supports about 8 devices",
    ),
    (
        Fault::Files(&[("run/bramble/wifi-clients", "7")]),
        Code::AccessPointFull,
        "7 devices are connected",
    ),
    (
        Fault::Files(&[("run/bramble/address-in-use", "192.168.1.21")]),
        Code::AddressInUse,
        "192.168.1.21 is already in use",
    ),
    (
        Fault::Files(&[("proc/self/smaps", "KernelPageSize:       16 kB\n")]),
        Code::LargePages,
        "kernel=kernel8.img",
    ),
    (
        Fault::MissingFile("run/systemd/timesync/synchronized"),
        Code::ClockNotSet,
        "no time server has responded",
    ),
    (
        Fault::FreeSpace(900_000_000),
        Code::DiskNearlyFull,
        "nearly full, with 858 MiB left. Remove unused functions",
    ),
    (
        Fault::FreeSpace(100_000_000),
        Code::DiskFull,
        "nearly full, with 95 MiB left",
    ),
    (Fault::FreeSpace(0), Code::DiskFull, "with 0 MiB left"),
    (
        Fault::Card {
            p50_ms: 51,
            p99_ms: 90,
        },
        Code::CardSlow,
        "takes 51 ms, and sometimes 90 ms",
    ),
    (
        Fault::Card {
            p50_ms: 9,
            p99_ms: 900,
        },
        Code::CardSlow,
        "other Pis are preferred as leader",
    ),
];
