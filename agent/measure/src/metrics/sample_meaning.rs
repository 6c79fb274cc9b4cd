//! What a sample means, in addition to being a value of its metric.

use std::sync::Arc;

use protocol::Protocol;

use super::Tags;
use super::connection_tags::ConnectionTags;
use super::first_load::LoadSample;
use super::groups::Groups;
use super::request::{RequestTags, group_key};
use super::scenario_counts::{SampleSource, ScenarioCounts};

/// A `load_sample` is None if the sample cannot show when the load began.
#[derive(Debug, Clone)]
pub enum Meaning {
    OnlyValue,
    /// The duration of a request.
    Request {
        tags: Arc<RequestTags>,
        part: SampleSource,
        load_sample: Option<LoadSample>,
    },
    /// Whether the latest request failed.
    WhetherFailed,
    /// The duration of the group with this key.
    GroupDuration(String),
    /// A result of the check at this position in [`Groups`].
    Check(usize),
    DataSent(SampleSource, ConnectionTags),
    DataReceived,
    IterationDuration {
        tags: ConnectionTags,
        part: SampleSource,
        load_sample: Option<LoadSample>,
    },
    Iterations,
    DroppedIterations(SampleSource),
    StreamOpened(SampleSource),
    MessageSent,
    MessageReceived(SampleSource),
    Vus,
    InitializedVus,
}

impl Meaning {
    /// Adds the sample's group and check to `groups`.
    pub fn new(
        metric: &str,
        tags: &impl Tags,
        scenarios: &ScenarioCounts,
        groups: &mut Groups,
    ) -> Self {
        if let Some(meaning) = Self::without_tags(metric) {
            return meaning;
        }
        let part = scenarios.part_of(tags);
        let scenario = scenarios.name_of(part, tags);
        // setup() and teardown() are not part of the load, and may take a different time in each runner.
        let is_load = scenario.is_some();
        if let Some(request) = RequestTags::from_sample(metric, tags, scenario.as_deref()) {
            let load_sample = load_sample(request.protocol, tags).filter(|_| is_load);
            return Self::Request { tags: Arc::new(request), part, load_sample };
        }
        match metric {
            "checks" => Self::Check(groups.find_or_add_check(tags.get("group"), tags.get("check"))),
            "group_duration" => {
                groups.add_group(tags.get("group"));
                let key = scenario.and_then(|scenario| group_key(&scenario, tags));
                key.map_or(Self::OnlyValue, Self::GroupDuration)
            }
            "data_sent" => Self::DataSent(part, ConnectionTags::from_tags(tags)),
            "iteration_duration" => Self::IterationDuration {
                tags: ConnectionTags::from_tags(tags),
                part,
                load_sample: is_load.then_some(LoadSample::Iteration),
            },
            "dropped_iterations" => Self::DroppedIterations(part),
            "grpc_streams" => Self::StreamOpened(part),
            "ws_msgs_received" | "grpc_streams_msgs_received" => Self::MessageReceived(part),
            _ => Self::OnlyValue,
        }
    }

    pub fn depends_on_tags(metric: &str) -> bool {
        Self::without_tags(metric).is_none()
    }

    /// None if it depends on the tags.
    fn without_tags(metric: &str) -> Option<Self> {
        match metric {
            "checks"
            | "group_duration"
            | "data_sent"
            | "iteration_duration"
            | "dropped_iterations"
            | "grpc_streams"
            | "ws_msgs_received"
            | "grpc_streams_msgs_received" => None,
            "data_received" => Some(Self::DataReceived),
            "ws_msgs_sent" | "grpc_streams_msgs_sent" => Some(Self::MessageSent),
            "iterations" => Some(Self::Iterations),
            "vus" => Some(Self::Vus),
            "vus_max" => Some(Self::InitializedVus),
            _ if Protocol::from_duration_metric(metric).is_some() => None,
            _ if is_about_failure(metric) => Some(Self::WhetherFailed),
            _ => Some(Self::OnlyValue),
        }
    }
}

fn is_about_failure(metric: &str) -> bool {
    Protocol::ALL
        .iter()
        .any(|protocol| protocol.failure_metric() == Some(metric))
}

/// None if the request cannot show when the load began.
fn load_sample(protocol: Protocol, tags: &impl Tags) -> Option<LoadSample> {
    match protocol {
        // No response arrived, so the target may never have received the request.
        Protocol::Http if tags.get("status") == "0" => None,
        Protocol::Http | Protocol::Grpc => Some(LoadSample::Request),
        Protocol::WebSocket => Some(LoadSample::WebSocket),
        // A browser takes seconds to start.
        Protocol::Browser => None,
    }
}
