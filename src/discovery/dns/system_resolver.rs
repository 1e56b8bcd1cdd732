//! Asks the system resolver (`getaddrinfo`) for the addresses of a name.
//!
//! The standard library always asks for both IP versions. An AAAA record could then hide the A record of a later search
//! domain, and a firewall that drops AAAA queries would delay each lookup.

use std::io;
use std::net::SocketAddr;

use dns_lookup::{AddrFamily, AddrInfoHints, SockType, getaddrinfo};
use hickory_resolver::proto::rr::Name;

use super::resolver::QueryError;
use crate::discovery::AddressRecords;
use crate::discovery::target::{is_name_without_address, is_unknown_name};
use crate::util::blocking::run_detached;

/// Cancel safe.
pub(super) async fn resolve_with_system(
    name: &str,
    port: u16,
    records: AddressRecords,
) -> Result<Vec<SocketAddr>, QueryError> {
    if let Ok(ip) = name.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let name = to_ascii(name)?;
    let found = run_detached(move || look_up_blocking(&name, port, records)).await;
    found.and_then(|found| found).map_err(|why| match why {
        why if is_unknown_name(&why) => QueryError::NoName,
        why if is_name_without_address(&why) => QueryError::NoRecords,
        why => QueryError::Failed(why.to_string()),
    })
}

/// The C library does not encode internationalized names.
fn to_ascii(name: &str) -> Result<String, QueryError> {
    if name.is_ascii() {
        return Ok(name.to_owned());
    }
    Name::from_utf8(name).map(|name| name.to_ascii()).map_err(|why| QueryError::Failed(why.to_string()))
}

fn look_up_blocking(name: &str, port: u16, records: AddressRecords) -> io::Result<Vec<SocketAddr>> {
    let mut hints = AddrInfoHints { socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    match records {
        AddressRecords::Both => {}
        AddressRecords::A => hints.address = AddrFamily::Inet.into(),
        AddressRecords::Aaaa => hints.address = AddrFamily::Inet6.into(),
    }
    getaddrinfo(Some(name), Some(&port.to_string()), Some(hints))?.map(|found| Ok(found?.sockaddr)).collect()
}
