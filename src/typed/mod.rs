//! The typed layer over the store: how keys and values become bytes, and how rows make up a value.
//!
//! ```text
//!   K, V ── encode ──▶ key ≤ 1 KiB, value ≤ 64 KiB ──▶ store ── changes ──▶ ReplicaShareIndex: shares of each key
//!   K, V ◀── decode ── bytes from this or another node,               ├───▶ ElementIndex: elements of each key
//!                      perhaps with another schema                    └───▶ SortedView: rows in another order
//! ```
//!
//! Input: values of the application, or the bytes of rows. Output: the reverse, or a [`RowError`]. Nothing
//! here awaits, or knows which node it runs on. [`Table`](crate::Table) adds the name of the table,
//! the store and the clock.

pub(crate) mod agenda;
pub(crate) mod backup_shares;
mod both_forms;
mod bounded_decode;
mod bounded_encode;
mod cow_sorted_map;
mod element_compaction;
mod element_index;
mod element_log;
mod elements_of_key;
mod encoded_bytes;
mod encoding;
mod field_names;
mod fold;
mod folding;
mod folds_of_key;
mod form;
mod format;
mod from_json;
#[cfg_attr(not(feature = "inspector"), allow(dead_code, reason = "only the inspector encodes JSON"))]
mod job_edit;
mod json_codec;
mod json_losses;
pub(crate) mod kept_row;
mod key;
mod lineage;
pub(crate) mod message;
mod msgpack;
mod removal_record;
pub(crate) mod restored_shares;
mod round_trip;
mod row_codec;
pub(crate) mod saved;
mod schema;
mod shapes;
mod share;
mod share_index;
mod shares_snapshot;
mod sorted_view;
mod to_json;
mod unknown_fields;
mod value;
mod value_error;
mod value_path;

pub(crate) use bounded_decode::is_always_decodable;
pub use cow_sorted_map::CowSortedMap;
pub(crate) use element_index::{ElementIndex, ElementSnapshot, WatchedElements};
pub(crate) use element_log::ElementsVersion;
pub use encoded_bytes::EncodedBytes;
pub use encoding::{Compact, Encoding, Named, encode_compact_checked};
pub(crate) use encoding::{check_key_round_trip, encode_element, update_state};
pub(crate) use job_edit::keep_unchanged_job_parts;
pub(crate) use json_codec::{EncodedParts, EncodedValue, KeyCodec, ValueCodec, group_shares};
pub use key::BorrowKey;
pub use lineage::ReplicaSharesOfKey;
pub(crate) use round_trip::ValueUsage;
pub use row_codec::{
    RowError, decode_key, decode_value, encode_key, encode_key_inline, encode_value, encode_value_inline,
};
pub use schema::describe_schema;
pub(crate) use share::part_of_row_key;
pub use share::{
    DecodedReplicaShare, MAX_REPLICA_SHARE_KEY_BYTES, ReplicaShareAuthor, ReplicaShareLayout, ReplicaShareRows,
    encode_key_for_layout, replica_share_row_key, replica_share_row_value,
};
pub(crate) use share_index::SecondaryIndex;
pub use share_index::{ReplicaShareIndex, decode_replica_shares, merge_replica_shares};
pub use shares_snapshot::ReplicaShareSnapshot;
pub use sorted_view::{SortedView, SortedViewRow};
pub(crate) use to_json::{msgpack_to_json, plain_text, to_json};
pub use value::{Bag, Counter, Lww, Merge, MultiValue, Set, TableValue};
