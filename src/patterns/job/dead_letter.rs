//! Moves the dead letter of a key to an id of its own, when a new job has that key.

use xxhash_rust::xxh3::xxh3_64;

use super::calls::{DeadLetter, JobCall, JobReply};
use crate::cluster::handle::Cluster;
use crate::cluster::role::RoleError;
use crate::patterns::entity::saved::SavedEntity;
use crate::values::encode_key_for_layout;
use crate::values::entity_state::saved::SAVED_LAYOUT;

/// An id is taken while its dead letter is retried.
const MAX_IDS: u32 = 16;

fn dead_letter_id(key: &str, number: u32) -> String {
    let suffix = if number == 1 { "#failed".to_owned() } else { format!("#failed-{number}") };
    let id = format!("{key}{suffix}");
    let fits = encode_key_for_layout(&id, Some(SAVED_LAYOUT)).is_ok();
    if fits { id } else { format!("{:016x}{suffix}", xxh3_64(key.as_bytes())) }
}

/// It is safe when this returns. An outbox would not do: two large jobs do not fit into one row.
pub(super) async fn move_dead_letter<R: SavedEntity<Key = String, Call = JobCall, Reply = JobReply>>(
    cluster: Cluster,
    entity: &str,
    letter: DeadLetter,
) -> Result<(), RoleError> {
    for number in 1..=MAX_IDS {
        let keeper = cluster.saved_entity::<R>(entity, &dead_letter_id(&letter.key, number))?;
        if matches!(keeper.call(JobCall::KeepDeadLetter(letter.clone())).await?, JobReply::Done) {
            return Ok(());
        }
    }
    Err(format!("{MAX_IDS} dead letters of this key are being retried; enqueue the job when one has ended").into())
}
