//! A tutorial: a small service in five steps, from one process to a network partition test.
//!
#![doc = include_str!("tutorial.md")]
