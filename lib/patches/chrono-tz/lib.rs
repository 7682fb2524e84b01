//! An empty stub for `chrono-tz`, which openraft's `display-more` depends on but never uses.
