//! [`MoveForecast`]: the moves that balancing is yet to make, for a wait that asks every few milliseconds.

use std::time::Duration;

use tokio::time::Instant;

use super::node_snapshot::NodeSnapshot;
use crate::cluster::handle::run_prediction;
use crate::roles::{Balance, Move, OwnedPlacementInput, WhatIf, WhatIfError, predict_role_moves};
use crate::store::Digest;

/// The engine may not have read the latest rows when the input was copied.
const MAX_INPUT_AGE: Duration = Duration::from_millis(250);

/// A prediction plans all roles many times, so it is kept until its input changes.
#[derive(Default)]
pub(super) struct MoveForecast {
    input: Option<OwnedPlacementInput>,
    /// The input of settled nodes follows from their rows, so it is not even copied while their digest stays.
    copied: Option<(Digest, Instant)>,
    moves: Option<Vec<Move>>,
}

impl MoveForecast {
    fn is_current(&self, settled: &NodeSnapshot) -> bool {
        self.copied.is_some_and(|(digest, at)| digest == settled.digest && at.elapsed() < MAX_INPUT_AGE)
    }

    /// Whether no row has changed since a recent prediction that has moves.
    pub(super) fn still_has_moves(&self, settled: &NodeSnapshot) -> bool {
        self.is_current(settled) && self.moves.as_ref().is_some_and(|moves| !moves.is_empty())
    }

    pub(super) async fn refresh(&mut self, settled: &NodeSnapshot) -> Result<(), WhatIfError> {
        if self.is_current(settled) {
            return Ok(());
        }
        let input = Some(settled.node.placement_input().await?);
        if input != self.input {
            self.input = input;
            self.moves = None;
        }
        self.copied = Some((settled.digest, Instant::now()));
        Ok(())
    }

    pub(super) fn is_placed_by_hash(&self) -> bool {
        self.input.as_ref().is_some_and(|input| input.as_input().balance == Balance::Rendezvous)
    }

    pub(super) async fn moves(&mut self) -> Result<&[Move], WhatIfError> {
        if self.moves.is_none()
            && let Some(input) = self.input.clone()
        {
            self.moves = Some(run_prediction(move || predict_role_moves(input, &WhatIf::new())).await?);
        }
        Ok(self.moves.as_deref().unwrap_or_default())
    }
}
