//! A resource outside the cluster that checks fencing tokens, as a file server or a database does.

/// Remembers the highest token of all reads and writes, and refuses lower ones.
#[derive(Debug, Default)]
pub struct Resource {
    pub highest: u128,
    /// Each write adds one.
    pub value: u64,
    /// The accepted writes in order: the token and the node.
    pub accepted: Vec<(u128, String)>,
    /// The number of accepted writes that were computed from an old state.
    pub stale: u64,
    pub refused: u64,
}

/// The token is lower than an earlier one.
#[derive(Debug)]
pub struct Refused;

impl Resource {
    fn check_token(&mut self, token: u128) -> Result<(), Refused> {
        if token < self.highest {
            self.refused += 1;
            return Err(Refused);
        }
        self.highest = token;
        Ok(())
    }

    pub fn read(&mut self, token: u128) -> Result<u64, Refused> {
        self.check_token(token).map(|()| self.value)
    }

    pub fn write(&mut self, token: u128, value: u64, node: &str) -> Result<(), Refused> {
        self.check_token(token)?;
        self.stale += u64::from(value != self.value + 1);
        self.value = value;
        self.accepted.push((token, node.to_owned()));
        Ok(())
    }

    /// The node of the last accepted write.
    pub fn last_writer(&self) -> Option<&str> {
        self.accepted.last().map(|(_, node)| node.as_str())
    }

    /// Checks that no token was accepted after a higher one, that no two nodes had the same token, and
    /// that no write was lost.
    pub fn check_invariants(&self) -> Result<(), String> {
        for pair in self.accepted.windows(2) {
            if pair[0].0 > pair[1].0 || (pair[0].0 == pair[1].0 && pair[0].1 != pair[1].1) {
                return Err(format!("accepted one after the other: {pair:?}"));
            }
        }
        if self.stale > 0 || self.value != self.accepted.len() as u64 {
            return Err(format!("{} writes were computed from old state", self.stale));
        }
        Ok(())
    }
}
