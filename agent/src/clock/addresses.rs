//! Which address of an NTP server's name to ask. Some may lead nowhere, as in a dual-stack cluster without IPv6 egress.

use std::collections::BTreeMap;
use std::net::SocketAddr;

/// An address that has replied keeps its place despite this many failures in a row, because packets get lost.
const FORGIVEN_FAILURES: u32 = 3;

/// What this agent has learned about the addresses of one name.
#[derive(Debug, Default)]
pub struct Addresses(BTreeMap<SocketAddr, Attempts>);

#[derive(Debug, Default)]
struct Attempts {
    has_replied: bool,
    since_last_reply: u32,
}

impl Attempts {
    fn failures(&self) -> u32 {
        let forgiven = if self.has_replied { FORGIVEN_FAILURES } else { 0 };
        self.since_last_reply.saturating_sub(forgiven)
    }
}

impl Addresses {
    /// Puts the addresses that have failed least first. Otherwise, the resolver's order stays.
    pub fn sort(&mut self, resolved: &mut [SocketAddr]) {
        for address in resolved.iter() {
            self.0.entry(*address).or_default();
        }
        resolved
            .sort_by_key(|address| (self.0[address].failures(), self.failures_in_family(address)));
    }

    /// If one IPv6 address leads nowhere, the others probably do too. The same goes for IPv4.
    fn failures_in_family(&self, address: &SocketAddr) -> u32 {
        self.0
            .iter()
            .filter(|(other, _attempts)| other.is_ipv4() == address.is_ipv4())
            .map(|(_other, attempts)| attempts.failures())
            .sum()
    }

    /// An attempt counts as a failure until its reply arrives.
    pub fn note_attempt(&mut self, address: SocketAddr) {
        self.0.entry(address).or_default().since_last_reply += 1;
    }

    pub fn note_reply(&mut self, address: SocketAddr) {
        self.0
            .insert(address, Attempts { has_replied: true, since_last_reply: 0 });
    }

    /// Whether no address has replied, but one has not been asked yet.
    pub fn has_another_to_try(&self) -> bool {
        let has_reply = self.0.values().any(|attempts| attempts.has_replied);
        !has_reply
            && self
                .0
                .values()
                .any(|attempts| attempts.since_last_reply == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_keeps_its_place_until_it_fails() {
        let resolved = ["[::1]:1", "[::1]:2", "127.0.0.1:3", "127.0.0.1:4"]
            .map(|address| address.parse().unwrap());
        // Which attempts get a reply, and the ports that they go to.
        for (replies, expected) in [
            ("+++", "111"),
            ("-++", "133"),
            ("-----", "13241"),
            ("+---+-+", "1111111"),
            ("+----++", "1111133"),
        ] {
            let mut addresses = Addresses::default();
            let mut ports = String::new();
            for reply in replies.chars() {
                let mut sorted = resolved;
                addresses.sort(&mut sorted);
                addresses.note_attempt(sorted[0]);
                if reply == '+' {
                    addresses.note_reply(sorted[0]);
                }
                ports += &sorted[0].port().to_string();
            }
            assert_eq!(ports, expected, "{replies}");
        }
    }
}
