//! Labels datagrams by their content, for tools that count the traffic between engines.

use super::message::{DatagramMessage, kind};
use crate::wire::{self, Envelope, Malformed};
use crate::{membership, replication};

/// Returns what a datagram carries: membership, rows of a table, or the kind of its message.
pub fn datagram_traffic_label(datagram: &[u8]) -> String {
    decode_traffic_label(datagram).unwrap_or_else(|_| "other".to_owned())
}

fn decode_traffic_label(datagram: &[u8]) -> Result<String, Malformed> {
    let (front, rest) = wire::verify_datagram(datagram)?;
    let (envelope, body) = Envelope::parse_after_preamble(front.kind, rest)?;
    Ok(match envelope.kind {
        kind::SWIM => membership::swim_datagram_label(wire::parse_padded_body(body)?).to_owned(),
        kind::REPORTS => "reports to a hub".to_owned(),
        kind::ROWS => match replication::RowDecoder::new(body).next() {
            Some(row) => format!("rows of {}", row?.table.as_str()),
            None => "rows".to_owned(),
        },
        kind::MESSAGE => match wire::decode(body)? {
            DatagramMessage::Digest(digest) if digest.in_reply_to.is_some() => "digest, answered",
            DatagramMessage::Digest(_) => "digest, asked",
            DatagramMessage::RowOffer(_) => "offer of rows",
            DatagramMessage::RosterDelta(_) => "roster",
            DatagramMessage::JoinerAdmitted(..)
            | DatagramMessage::JoinersAdmitted(..)
            | DatagramMessage::JoinersValidated(..) => "admission",
            DatagramMessage::TokenQuery { .. } | DatagramMessage::TokenAnswer { .. } => "token for admissions",
            DatagramMessage::InheritedTimersQuery | DatagramMessage::InheritedTimers(_) => "ages for a newcomer",
            DatagramMessage::MemberNews(_) => "news of members",
            DatagramMessage::ConnectionRefused(_) | DatagramMessage::CheckMember(_) => "watchers",
            DatagramMessage::RelayQuery(_) | DatagramMessage::RelayOffer(_) => "relays",
            DatagramMessage::WitnessQuery(_)
            | DatagramMessage::GuardedReplies(..)
            | DatagramMessage::WritesQuery(..)
            | DatagramMessage::WitnessAnswer(_) => "witnesses",
            DatagramMessage::Leave => "goodbye",
            DatagramMessage::NameConflict { .. }
            | DatagramMessage::LivenessProbe { .. }
            | DatagramMessage::LivenessAck { .. } => "names",
            DatagramMessage::Ping(_) | DatagramMessage::Pong(_) => "ping of an address",
        }
        .to_owned(),
        other => format!("kind {other}"),
    })
}
