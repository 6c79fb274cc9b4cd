//! How runners get one time without NTP: the API server carries it from node to node.
//!
//! 1. The scheduler publishes the name of one API server, in an [`ApiServerClock`].
//! 2. Each runner measures how far its node's clock is ahead of that server's, and reports this [`NodeOffset`].
//! 3. The start plan has the offset of most nodes. A runner whose node has another one corrects its clock.
//!
//! So the run has the time of most of its nodes, and it does not matter whether the API server's clock is right.

use chrono::TimeDelta;
use serde::{Deserialize, Serialize};

/// The value of `TMINUS_NTP` that asks for this.
pub const API_SERVER_SOURCE: &str = "api-server";

/// How far apart the clocks of servers that share a name can be, if runners have found only a small difference.
pub const MAX_SERVER_DISTANCE: TimeDelta = TimeDelta::milliseconds(50);

/// An offset is capped at a century, so that adding it to a time cannot overflow.
const MAX_OFFSET_MICROSECONDS: i64 = 100 * 365 * 86_400_000_000;

/// The API server by which a stage's runners compare their clocks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiServerClock {
    /// A control plane has several servers, whose clocks can differ. Only the answers of this one count.
    pub server_name: String,
    /// How many runners compare their clocks: those of all Jobs of the run, or none after a `failure`. A single one has
    /// nobody to agree with.
    pub runners: usize,
    /// Whether the scheduler widens the common offset for servers that differ slightly. Otherwise a runner must report
    /// any difference as a contradiction.
    #[serde(default)]
    pub allows_distance: bool,
    /// Why the scheduler could not find out a server's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Uncompared>,
}

impl ApiServerClock {
    pub fn new(server_name: Result<String, Uncompared>, runners: usize) -> Self {
        match server_name {
            Ok(server_name) => Self { server_name, runners, allows_distance: true, failure: None },
            Err(why) => Self { failure: Some(why), ..Self::default() },
        }
    }
}

/// Why a runner that was to compare its clock through the API server has not done so. Of several reasons, the last
/// one here tells most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Uncompared {
    NoAnswer,
    /// `GET /api` got this HTTP status.
    Status(u16),
    /// Only servers with other names than the scheduler's have answered.
    OtherServers,
    /// See [`NodeClock::Contradictory`].
    Contradictory,
}

/// What a runner has found out about its node's clock from the API server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NodeClock {
    Offset(NodeOffset),
    /// The answers are not from one clock: several servers have the name, or the server's clock was set.
    Contradictory,
}

/// How far a node's clock is ahead of the API server's. Negative if it is behind. It is sent in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(i64, i64)", into = "(i64, i64)")]
pub struct NodeOffset {
    pub at_least: TimeDelta,
    pub at_most: TimeDelta,
}

impl NodeOffset {
    pub fn middle(self) -> TimeDelta {
        self.at_least + (self.at_most - self.at_least) / 2
    }

    pub fn width(self) -> TimeDelta {
        self.at_most - self.at_least
    }

    pub fn moved_by(self, change: TimeDelta) -> Self {
        Self { at_least: self.at_least + change, at_most: self.at_most + change }
    }

    /// With `margin` more on each side.
    pub fn widened_by(self, margin: TimeDelta) -> Self {
        Self { at_least: self.at_least - margin, at_most: self.at_most + margin }
    }

    /// What to add to this node's clock, so that it shows the time of the nodes with the `common` offset. Zero if it
    /// may show that time already, so a right clock is never changed, or if the correction could make it worse.
    pub fn correction_to(self, common: Self) -> TimeDelta {
        let may_be_same = self.at_least <= common.at_most && common.at_least <= self.at_most;
        let correction = common.middle() - self.middle();
        let could_harm = correction.abs() < self.width();
        if may_be_same || could_harm { TimeDelta::zero() } else { correction }
    }
}

impl From<(i64, i64)> for NodeOffset {
    fn from((one_end, other_end): (i64, i64)) -> Self {
        let capped = |microseconds: i64| {
            let limit = MAX_OFFSET_MICROSECONDS;
            TimeDelta::microseconds(microseconds.clamp(-limit, limit))
        };
        Self {
            at_least: capped(one_end.min(other_end)),
            at_most: capped(one_end.max(other_end)),
        }
    }
}

impl From<NodeOffset> for (i64, i64) {
    fn from(offset: NodeOffset) -> Self {
        (
            offset.at_least.num_microseconds().unwrap_or(i64::MIN),
            offset.at_most.num_microseconds().unwrap_or(i64::MAX),
        )
    }
}

/// The time from which a clock's error is counted. Errors can be added up only if they have the same one.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum ClockReference {
    /// UTC, according to NTP servers or the kernel.
    #[default]
    Utc,
    /// The time of most nodes, as one API server has carried it between them.
    ApiServer,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clock_that_cannot_have_the_common_offset_is_corrected() {
        let common = NodeOffset::from((2_000, 6_000));
        for (own, correction) in [
            ((3_000, 4_000), 0),
            ((6_000, 9_000), 0),
            ((-500_000, 500_000), 0),
            ((30_000, 1_030_000), 0),
            ((6_504_000, 7_504_000), -7_000_000),
            ((7_000, 9_000), -4_000),
            ((-451_000, -449_000), 454_000),
        ] {
            let found = NodeOffset::from(own).correction_to(common);
            assert_eq!(found, TimeDelta::microseconds(correction), "{own:?}");
        }
    }

    #[test]
    fn a_forged_offset_is_safe_to_calculate_with() {
        let json = format!("[{}, {}]", i64::MAX, i64::MIN);
        let offset: NodeOffset = serde_json::from_str(&json).unwrap();
        assert!(offset.at_least < offset.at_most);
        assert_eq!(offset.middle(), TimeDelta::zero());
    }
}
