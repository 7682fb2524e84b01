//! The table of a node's memory in `bramble nodes show`.

use api::v1::{MemoryHolder, MemoryPart, MemoryUse};

use crate::output::{
    human,
    table::{Column, Table},
};

/// Lists each use of the memory, followed by the apps or functions that share it.
pub(super) fn table(memory: &MemoryUse, holders: &[MemoryHolder]) -> Table {
    let mut table = Table::new([Column::new("MEMORY USE").flexible(), Column::new("SIZE").right()]);
    for (title, bytes, part) in [
        ("System", memory.system_bytes, None),
        ("Apps", memory.apps_bytes, Some(MemoryPart::Apps)),
        (
            "Functions that may not sleep",
            memory.reserved_bytes,
            Some(MemoryPart::Reserved),
        ),
        ("Busy functions", memory.busy_bytes, Some(MemoryPart::Busy)),
        ("Idle functions", memory.idle_bytes, Some(MemoryPart::Idle)),
        ("Spare sandboxes", memory.sandboxes_bytes, None),
        ("Free", memory.free_bytes, None),
    ] {
        table.row([title.into(), human::bytes(bytes).into()]);
        for holder in holders.iter().filter(|holder| Some(holder.part) == part) {
            let note = holder
                .requested_bytes
                .map(|bytes| format!(" (requests {})", human::bytes(bytes)));
            table.row([
                format!("- {}{}", holder.name, note.unwrap_or_default()).into(),
                human::bytes(holder.bytes).into(),
            ]);
        }
    }
    table
}
