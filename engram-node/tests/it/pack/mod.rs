//! Packs: the same answers as the space, through the command line, the client and the code of the JavaScript module.

mod commands;
mod expiry;
mod parity;
mod transit;
