//! Tests of whole members. All but those on directories run in virtual time.

mod commands;
mod databases;
mod directories;
mod formats;
mod group;
mod link;
mod list;
mod losses;
mod members;
mod options;
mod power_cuts;
mod transfers;
