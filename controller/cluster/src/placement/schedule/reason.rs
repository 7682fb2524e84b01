//! The reasons why a node cannot take a replica.

use std::fmt;

use api::{
    Cpu, Device, Devices, Memory, Message, Platform, ToMessage, message, nodes::facts::EngineKind,
    packages::PythonFacts,
};

/// Why a node cannot take a replica. It is shown to users as `node name: message`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The node is not reporting to the leader.
    Unreachable,
    /// The node was admitted, but has not reported yet.
    Joining,
    /// The node is cordoned.
    Cordoned,
    /// The node was ordered to shut down or reboot.
    SwitchedOff,
    /// The node runs only built-in functions.
    BuiltInOnly {
        /// The node's engine.
        engine: EngineKind,
        /// The requested image.
        image: String,
    },
    /// The node supports none of the image's platforms.
    Platform {
        /// The best platform that the node runs, if it reports any.
        node: Option<Platform>,
        /// The image's platforms.
        image: Vec<Platform>,
    },
    /// The node's memory pages are too large for the image's program.
    PageSize {
        /// The node's page size, in bytes.
        node: u32,
        /// The largest page size that the program supports, in bytes.
        image: u32,
    },
    /// The image has not been looked up yet.
    ImageUnknown,
    /// The image was not found.
    NoImage(Message),
    /// No wheels have been resolved for the node's Python version and platform, or the node reports no Python.
    NoPackages(Option<PythonFacts>),
    /// The node does not satisfy a constraint.
    Constraint(String),
    /// The node lacks devices that the function requests.
    NoDevices {
        /// The node's engine.
        engine: EngineKind,
        /// The missing devices.
        lacking: Devices,
    },
    /// No admin has allowed functions to use the requested devices on the node.
    DevicesNotAllowed {
        /// The node's name, for the command that the error message suggests.
        node: String,
        /// The devices that are not permitted.
        refused: Devices,
        /// All devices that would have to be permitted.
        wanted: Devices,
    },
    /// Not enough memory is left.
    Memory {
        /// The memory that one replica requests.
        wanted: Memory,
        /// The node's unreserved memory.
        free: Memory,
        /// The node's memory for replicas.
        total: Memory,
    },
    /// The requests fit, but the memory that replicas really use does not.
    MemoryInUse {
        /// The charge of one replica.
        needed: Memory,
        /// The memory that the charges leave.
        free: Memory,
    },
    /// Not enough CPU is left.
    Cpu {
        /// The CPU that one replica requests.
        wanted: Cpu,
        /// The node's unreserved CPU.
        free: Cpu,
        /// The node's CPU for replicas.
        total: Cpu,
    },
    /// The node reports a lasting memory shortage.
    ShortOfMemory,
    /// The node's card is no longer writable.
    CardFailed,
    /// The node's engine is hung or not running.
    EngineDown,
    /// The node has as many cached replicas, or as many of their files, as it can keep.
    NoSlot,
}

impl Reason {
    /// Whether the node would have room if other replicas left.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Memory { wanted, total, .. } => wanted <= total,
            Self::Cpu { wanted, total, .. } => wanted <= total,
            Self::NoSlot => true,
            _ => false,
        }
    }
}

impl ToMessage for Reason {
    fn message(&self) -> Message {
        match self {
            Self::Unreachable => message!("placement.node-offline", "unplugged or unreachable"),
            Self::Joining => message!("placement.node-joining", "admitted, but not online yet"),
            Self::Cordoned => message!("placement.node-cordoned", "cordoned"),
            Self::SwitchedOff => message!(
                "placement.node-switched-off",
                "switched off or about to shut down"
            ),
            Self::BuiltInOnly { engine, image } => message!(
                "placement.built-in-only",
                "its engine ({engine}) runs only built-in functions, not {image}; install Docker on it, or use a built-in image (bramble/…)",
                engine,
                image
            ),
            Self::Platform { node, image } => wrong_platform(node.as_ref(), image),
            Self::PageSize { node, image } => message!(
                "placement.page-size",
                "it uses {node} KiB memory pages, but the image's program is linked for {image} KiB; link the program with -z max-page-size=65536, or boot the node with a kernel that uses smaller pages (kernel=kernel8.img in config.txt)",
                node = node / 1024,
                image = image / 1024
            ),
            Self::ImageUnknown => message!("placement.image-unknown", "waiting for the image to be found"),
            Self::NoImage(problem) => problem.clone(),
            Self::NoPackages(Some(python)) => message!(
                "placement.packages-missing",
                "the function's packages are not available for its {python} yet; the function's events show the reason",
                python = python.clone()
            ),
            Self::NoPackages(None) => message!(
                "placement.packages-unsupported",
                "it does not support Python packages; install python3 on it"
            ),
            Self::Constraint(constraint) => message!(
                "placement.constraint-unmet",
                "it does not match the constraint {constraint}",
                constraint
            ),
            Self::NoDevices {
                engine: EngineKind::Process,
                lacking,
            } => message!(
                "placement.devices-need-docker",
                "the function needs {devices}, but this node's engine (process) does not support devices; install Docker on it",
                devices = lacking
            ),
            Self::NoDevices { lacking, .. } if lacking.iter().any(|device| device == Device::Spi) => {
                message!(
                    "placement.spi-off",
                    "it has no {devices}, which the function needs; to turn SPI on, add `dtoverlay=spi` to config.txt on its card (`dtoverlay=spi-pi5` on a Pi 5, `dtparam=spi=on` on Raspberry Pi OS) and restart it",
                    devices = lacking
                )
            }
            Self::NoDevices { lacking, .. } if lacking.iter().any(|device| device == Device::I2c) => {
                message!(
                    "placement.i2c-off",
                    "it has no {devices}, which the function needs; to turn I²C on in Raspberry Pi OS, run `sudo raspi-config nonint do_i2c 0`, which adds `dtparam=i2c_arm=on` to config.txt",
                    devices = lacking
                )
            }
            Self::NoDevices { lacking, .. } => message!(
                "placement.devices-missing",
                "it has no {devices}, which the function needs",
                devices = lacking
            ),
            Self::DevicesNotAllowed {
                node,
                refused,
                wanted,
            } => message!(
                "placement.devices-not-allowed",
                "functions are not allowed to use {devices} on it; an admin can allow this with `bramble nodes devices {node} --allow {wanted}`",
                devices = refused,
                node,
                wanted = wanted.to_argument()
            ),
            Self::Memory { wanted, free, total } => message!(
                "placement.not-enough-memory",
                "not enough memory ({wanted} requested, {free} of {total} free)",
                wanted,
                free,
                total
            ),
            Self::MemoryInUse { needed, free } => message!(
                "placement.memory-in-use",
                "its replicas use more memory than they request ({needed} needed, {free} free)",
                needed,
                free
            ),
            Self::Cpu { wanted, free, total } => message!(
                "placement.not-enough-cpu",
                "not enough CPU ({wanted} requested, {free} of {total} free)",
                wanted,
                free,
                total
            ),
            Self::ShortOfMemory => message!(
                "placement.low-on-memory",
                "it is low on memory and accepts no new replicas until some is freed"
            ),
            Self::EngineDown => message!(
                "placement.engine-down",
                "Docker is not responding on it; reboot it if this continues"
            ),
            Self::NoSlot => message!(
                "placement.no-slot",
                "it has no room for more functions or their files until others go to sleep"
            ),
            Self::CardFailed => message!(
                "placement.card-failed",
                "its SD card is no longer writable; reboot it, and replace the card if that does not help"
            ),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

/// Returns the message of [`Reason::Platform`].
fn wrong_platform(node: Option<&Platform>, image: &[Platform]) -> Message {
    let supported = image
        .iter()
        .map(Platform::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    match node {
        Some(platform) if matches!(platform.architecture(), "arm" | "386") => message!(
            "placement.wrong-platform-32-bit",
            "this 32-bit Pi needs {platform}, but the image is built for {supported}",
            platform,
            supported
        ),
        Some(platform) => message!(
            "placement.wrong-platform",
            "this Pi needs {platform}, but the image is built for {supported}",
            platform,
            supported
        ),
        None => message!(
            "placement.no-containers",
            "it cannot run containers; the image is built for {supported}",
            supported
        ),
    }
}
