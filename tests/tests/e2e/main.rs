//! End-to-end tests. They need more than cargo: the built programs, Docker, a browser or network namespaces.

mod apps;
mod brambles;
mod commands;
mod data_files;
mod engines;
mod hosts;
mod images;
mod journeys;
mod main_job;
mod memory;
mod portal;
mod power_cuts;
mod relay;
mod secrets;
mod servers;
