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

pub(crate) mod codec;
mod cow_sorted_map;
mod elements;
pub(crate) mod entity_state;
mod key;
mod schema;
pub(crate) mod shape;
pub(crate) mod shares;
mod sorted_view;
mod value;

pub(crate) use codec::bounded_decode::is_always_decodable;
pub use codec::encoded_bytes::EncodedBytes;
pub use codec::encoding::{Compact, Encoding, Named, encode_compact_checked};
pub(crate) use codec::encoding::{check_key_round_trip, decode_named, encode_element, encode_state, update_state};
pub(crate) use codec::json_codec::{EncodedParts, EncodedValue, KeyCodec, ValueCodec, group_shares};
pub(crate) use codec::round_trip::ValueUsage;
pub use codec::row_codec::{
    RowError, decode_key, decode_value, encode_key, encode_key_inline, encode_value, encode_value_inline,
};
pub(crate) use codec::to_json::{msgpack_to_json, plain_text, to_json};
pub use cow_sorted_map::CowSortedMap;
pub(crate) use elements::element_index::{ElementIndex, ElementSnapshot, WatchedElements};
pub(crate) use elements::element_log::ElementsVersion;
pub(crate) use entity_state::job_edit::keep_unchanged_job_parts;
pub use key::BorrowKey;
pub use schema::describe_schema;
pub(crate) use schema::strip_module_paths;
pub use shape::{AppendedFields, Shape, TypeMismatch};
pub use shares::lineage::ReplicaSharesOfKey;
pub use shares::runs::RunStart;
pub(crate) use shares::share::part_of_row_key;
pub use shares::share::{
    DecodedReplicaShare, MAX_REPLICA_SHARE_KEY_BYTES, ReplicaShareAuthor, ReplicaShareLayout, ReplicaShareRows,
    encode_key_for_layout, replica_share_row_key, replica_share_row_value,
};
pub(crate) use shares::share_index::SecondaryIndex;
pub use shares::share_index::{ReplicaShareIndex, decode_replica_shares, merge_replica_shares};
pub use shares::shares_snapshot::ReplicaShareSnapshot;
pub use sorted_view::{SortedView, SortedViewRow};
pub use value::{Bag, Counter, Lww, Merge, MultiValue, Set, TableValue};
