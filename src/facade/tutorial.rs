//! A tutorial: a small service in five steps, from one process to a test with a netsplit.
//!
#![doc = include_str!("tutorial.md")]
