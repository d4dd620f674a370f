//! Turns the bytes of a terminal into an edited line.

pub mod keys;
pub mod line;
pub mod secrets;
