//! Power cuts that lose all unsynced writes, and cards that damage what they hold.

mod long {
    mod arrivals;
    mod docker_records;
    mod healing;
    mod registry;
    mod site;
    mod slow_card;
    mod sweep;
}
