//! [`MoveForecast`]: the moves that balancing is yet to make, for a wait that asks every few milliseconds.

use crate::cluster::handle::run_prediction;
use crate::roles::{Move, OwnedPlacementInput, WhatIf, WhatIfError, predict_role_moves};

/// A prediction plans all roles many times, so it is kept until its input changes.
#[derive(Debug, Default)]
pub(super) struct MoveForecast {
    input: Option<OwnedPlacementInput>,
    moves: Vec<Move>,
}

impl MoveForecast {
    pub(super) async fn moves(&mut self, input: OwnedPlacementInput) -> Result<&[Move], WhatIfError> {
        if self.input.as_ref() != Some(&input) {
            let copy = input.clone();
            self.moves = run_prediction(move || predict_role_moves(copy, &WhatIf::new())).await?;
            self.input = Some(input);
        }
        Ok(&self.moves)
    }
}
