//! Explains why a role runs where it does, and hands out the input on which changes are tried out.

use crate::agreement::FingerprintAgreement;
use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::reporter::RoleReporter;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::{Reply, RequestId};
use crate::roles::{self, Explanation, Obstacle, OwnedPlacementInput};

impl RoleReporter {
    pub(in crate::engine) fn on_explain_request(
        &self,
        cx: &mut Context,
        system: &SystemTables,
        input: &RoleAssignmentInput,
        agreement: &FingerprintAgreement,
        request: RequestId,
        role: &str,
    ) {
        let reply = Reply::Explained(explain_placement(system, input, agreement, role).map(Box::new));
        cx.reply_to_command(request, reply);
    }

    pub(in crate::engine) fn on_placement_what_if_request(
        &self,
        cx: &mut Context,
        input: &RoleAssignmentInput,
        request: RequestId,
    ) {
        let reply = Reply::PlacementInput(Box::new(OwnedPlacementInput::copy_from(&input.placement_input())));
        cx.reply_to_command(request, reply);
    }
}

/// Uses the latest assignment input, and what the members declare about themselves.
fn explain_placement(
    system: &SystemTables,
    input: &RoleAssignmentInput,
    agreement: &FingerprintAgreement,
    role: &str,
) -> Option<Explanation> {
    let mut explanation = roles::explain_placement(&input.placement_input(), role)?;
    explanation.fingerprint = input.fingerprint.to_string();
    explanation.converged = agreement.is_converged();
    let unable = |obstacle: &Option<Obstacle>| *obstacle == Some(Obstacle::Kind);
    for candidate in explanation.candidates.iter_mut().filter(|candidate| unable(&candidate.obstacle)) {
        if system.lacks_disk_for(candidate.replica, &explanation.spec.kind) {
            candidate.obstacle = Some(Obstacle::Disk);
            continue;
        }
        // In the assignment input, a leaving or unready member looks like one that cannot build the kind.
        let info = system.member_info(candidate.replica);
        let Some(info) = info.filter(|info| info.kinds.contains(&explanation.spec.kind)) else { continue };
        candidate.obstacle = Some(if info.is_leaving { Obstacle::Leaves } else { Obstacle::Unready });
    }
    Some(explanation)
}
