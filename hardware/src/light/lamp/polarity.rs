//! Detects an activity LED whose polarity in the device tree differs from its wiring.

use std::{fs, path::Path};

use crate::{board, files};

/// An LED's GPIO line and polarity.
#[derive(Clone, Copy)]
struct Wiring {
    line: u32,
    is_active_low: bool,
}

/// Returns whether writing a brightness of 0 turns on the LED `name`.
pub(super) fn is_reversed(root: &Path, name: &str) -> bool {
    if !["ACT", "led0"].contains(&name) {
        return false;
    }
    let (line, is_active_low) = match board::read(root).short.as_str() {
        // Raspberry Pi's device tree declares the LED active low, but it is active high (raspberrypi/linux#6783).
        "pi-5" | "pi-500" => (9, false),
        // The GPIO line, STATUS_LED_N, is active low. A device tree made for the Pi 3 B+ wrongly declares it active
        // high.
        "pi-zero-2w" => (29, true),
        _ => return false,
    };
    // If the device tree cannot be read, assume active low, which is what Raspberry Pi's trees declare for both boards.
    let declared = declared(root, name).unwrap_or(Wiring {
        line,
        is_active_low: true,
    });
    declared.line == line && declared.is_active_low != is_active_low
}

/// Reads an LED's `gpios` property, whose three cells are the chip, the line and the flags.
fn declared(root: &Path, name: &str) -> Option<Wiring> {
    let nodes = files::entries(&root.join("proc/device-tree/leds"));
    let mut nodes = nodes.into_iter().map(|(_, node)| node);
    let node = nodes.find(|node| files::text(&node.join("label")).as_deref() == Some(name));
    let node = node.unwrap_or_else(|| root.join("sys/class/leds").join(name).join("of_node"));
    let cells = fs::read(node.join("gpios")).ok()?;
    let cell = |index: usize| {
        cells
            .as_chunks::<4>()
            .0
            .get(index)
            .copied()
            .map(u32::from_be_bytes)
    };
    Some(Wiring {
        line: cell(1)?,
        is_active_low: cell(2)? & 1 != 0,
    })
}
