//! Gives [`Metrics`] the samples that k6 writes.

use std::collections::BTreeMap;

use load::ScriptLoad;
use protocol::measurements::{Breakdown, Scenarios};
use protocol::{OTHERS, Protocol};
use serde_json::{Value, json};

use super::by_name::MAX_NAMES;
use super::*;
use crate::steady_time::MILLISECOND;

const TIME: TestTime = TestTime { resumed_at: SteadyTime::EPOCH, seen_over_after: 100.0 };

/// The metrics of a script with these scenarios.
fn metrics_of(scenarios: Value) -> Metrics {
    let load = ScriptLoad::from_options(&json!({"scenarios": scenarios}));
    let mut metrics = Metrics::new([], load.plan(1.0, 1), false);
    metrics.over_time.set_start(SteadyTime::EPOCH);
    metrics
}

fn users() -> Value {
    json!({"executor": "constant-vus", "duration": "9s"})
}

/// Adds samples that have the same time and tags, such as `name=/a,status=200`.
fn add(metrics: &mut Metrics, at_ms: i64, tags: &str, samples: &[(&str, f64)]) {
    let mut by_name = BTreeMap::new();
    for (name, value) in tags.split(',').filter_map(|tag| tag.split_once('=')) {
        by_name.insert(name.to_owned(), value.to_owned());
    }
    let time = SampleTime { at: SteadyTime::after_1970(at_ms * MILLISECOND), is_precise: true };
    for (metric, value) in samples {
        let used_tags = if metrics.uses_tags(metric) { &by_name } else { &BTreeMap::new() };
        let series = metrics.series(metric, used_tags);
        metrics.add(&series, time, *value);
    }
}

fn end_iteration(metrics: &mut Metrics, tags: &str) {
    add(metrics, 8000, tags, &[("data_sent", 1.0), ("data_received", 1.0)]);
}

fn scenarios(metrics: &Metrics) -> Scenarios {
    metrics.scenarios.scenarios(TIME, |_tag| true)
}

#[test]
fn each_protocol_has_its_names_and_failures() {
    use Protocol::{Browser, Grpc, Http, WebSocket};
    for (protocol, tags, failed_sample, expected) in [
        (Http, "method=GET,name=/a,status=503", Some(1.0), "GET /a: status 503"),
        (Http, "method=GET,name=GET /a,status=404", Some(0.0), "GET /a"),
        // The script has no response callback.
        (Http, "method=GET,name=getUser,status=503", None, "GET getUser"),
        (Http, "", Some(1.0), "(systemTags lacks name): no response"),
        (Browser, "method=GET,name=/a,status=503", None, "browser GET /a: status 503"),
        (Browser, "method=GET,name=/a,status=304", Some(0.0), "browser GET /a"),
        (
            Grpc,
            "method=Get,name=/shop.Cart/Get,status=14",
            None,
            "/shop.Cart/Get: status 14",
        ),
        // Reflection.
        (Grpc, "status=12", None, ""),
        (WebSocket, "url=ws://a/chat,status=101", None, "WS ws://a/chat"),
    ] {
        let mut metrics = metrics_of(json!({"a": users()}));
        add(
            &mut metrics,
            5,
            tags,
            &[(protocol.duration_metric(), 1.0), ("http_req_waiting", 1.0)],
        );
        if let Some((metric, value)) = protocol.failure_metric().zip(failed_sample) {
            add(&mut metrics, 5, tags, &[(metric, value)]);
        }
        end_iteration(&mut metrics, "");
        metrics.over_time.end();
        let live = metrics.take_requests_and_timeline();
        let shown = live
            .failures
            .keys()
            .map(protocol::Failure::text)
            .chain(live.requests.keys().map(String::as_str))
            .next();
        assert_eq!(shown.unwrap_or_default(), expected);
        let counts = (live.requests.len() as u64, live.failures.len() as u64);
        let of_protocol = live.protocols.get(protocol);
        let over_time = live.timeline.total();
        assert_eq!((of_protocol.requests, of_protocol.failed), counts, "{expected}");
        assert_eq!((over_time.requests, over_time.failed), counts, "{expected}");
    }
}

#[test]
fn a_request_with_its_own_tag_belongs_to_the_only_scenario_or_to_that_tag() {
    for (planned, expected) in
        [(json!({"a": users()}), "a"), (json!({"a": users(), "b": users()}), "checkout")]
    {
        let mut metrics = metrics_of(planned);
        let request = [("http_req_duration", 1.0), ("http_req_failed", 0.0)];
        add(&mut metrics, 1, "scenario=checkout,group=::setup", &request);
        add(&mut metrics, 2, "scenario=checkout,group=::pay", &request);
        let breakdown = metrics.requests.breakdown(TIME);
        let scenarios: Vec<_> = breakdown.scenarios.keys().collect();
        assert_eq!(scenarios, [expected]);
        assert_eq!(breakdown.scenarios[expected].attempts().requests, 1);
        let groups: Vec<_> = breakdown.groups.into_keys().collect();
        assert_eq!(groups, [format!("{expected}::pay")]);
    }
}

#[test]
fn what_is_slow_keeps_its_name_among_any_number_of_requests_and_groups() {
    let mut metrics = metrics_of(json!({"a": users()}));
    for number in 0..5000 {
        let (name, milliseconds) = match number {
            2500 => ("checkout".to_owned(), 400.0),
            _ => (format!("order {number}"), 1.0),
        };
        let tags = format!("scenario=a,group=::{name},name={name},status=500,check=paid");
        let samples = [
            ("http_req_duration", milliseconds),
            ("http_req_failed", 1.0),
            ("checks", 1.0),
            ("group_duration", milliseconds),
        ];
        add(&mut metrics, number, &tags, &samples);
    }
    let live = metrics.take_requests_and_timeline();
    assert_eq!(live.requests[OTHERS].requests, 4900);
    assert_eq!(live.failures[&"others: status 500".to_owned().into()], 4900);
    assert_eq!(live.first_failures[&"checkout: status 500".to_owned().into()], 2.5);
    assert_eq!(metrics.requests.durations_by_name()[OTHERS].get("count"), Some(4900.0));

    let Breakdown { groups, late_names, .. } = metrics.requests.breakdown(TIME);
    assert!(late_names.contains("checkout") && late_names.contains("a::checkout"));
    assert_eq!(groups.len(), MAX_NAMES + 1);
    assert_eq!(groups["a::checkout"].first_at, 2.1);
    let durations = groups.values().flat_map(|group| &group.durations);
    assert_eq!(
        durations
            .filter_map(|trend| trend.get("count"))
            .sum::<f64>(),
        5000.0
    );

    let checks = protocol::checks(&metrics.groups.tree());
    assert_eq!(checks.len(), 1001);
    assert_eq!(checks.iter().map(|check| check.passes).sum::<u64>(), 5000);
}

#[test]
fn a_request_that_fails_keeps_its_name() {
    let mut metrics = metrics_of(json!({"a": users()}));
    for number in 0..150 {
        let samples = [("http_req_duration", 1.0), ("http_req_failed", f64::from(number == 149))];
        add(&mut metrics, number, &format!("scenario=a,name=step {number:03}"), &samples);
    }
    end_iteration(&mut metrics, "scenario=a");
    assert_eq!(metrics.take_requests_and_timeline().requests["step 149"].failed, 1);
}

#[test]
fn only_the_end_of_an_iteration_that_did_not_complete_is_an_interruption() {
    let mut metrics = metrics_of(json!({"a": users()}));
    // An extension sends and receives messages.
    add(
        &mut metrics,
        1,
        "scenario=a",
        &[("data_sent", 9.0), ("mqtt_messages_sent", 1.0)],
    );
    add(&mut metrics, 2, "scenario=a", &[("data_sent", 9.0)]);
    add(&mut metrics, 3, "scenario=a", &[("data_received", 9.0)]);
    end_iteration(&mut metrics, "scenario=a,proto=MQTT/3.1.1");
    end_iteration(&mut metrics, "scenario=a");
    add(&mut metrics, 8000, "scenario=a", &[("iteration_duration", 1.0)]);
    assert_eq!(scenarios(&metrics)["a"].interrupted, 0);
    end_iteration(&mut metrics, "scenario=a");
    assert_eq!(scenarios(&metrics)["a"].interrupted, 1);
}

#[test]
fn setup_is_no_iteration_even_if_the_tag_of_the_test_names_a_scenario() {
    for (tags, interrupted) in [(json!({"scenario": "a"}), 0), (json!({}), 1)] {
        let load = ScriptLoad::from_options(&json!({"scenarios": {"a": users()}, "tags": tags}));
        let mut metrics = Metrics::new([], load.plan(1.0, 1), false);
        end_iteration(&mut metrics, "scenario=a,group=::setup");
        assert_eq!(scenarios(&metrics)["a"].interrupted, interrupted, "{tags}");
    }
}

#[test]
fn a_sample_without_a_scenario_is_no_load_even_without_a_group() {
    let mut metrics = metrics_of(json!({"a": users()}));
    for (at_ms, tags) in [(2000, ""), (3000, "scenario=a"), (12_000, "")] {
        add(
            &mut metrics,
            at_ms,
            tags,
            &[("http_req_duration", 1.0), ("http_req_failed", 0.0)],
        );
    }
    let breakdown = metrics.requests.breakdown(TIME);
    assert_eq!(breakdown.scenarios.keys().collect::<Vec<_>>(), ["a"]);
    let scenario = scenarios(&metrics)["a"];
    assert_eq!((scenario.start, scenario.requests), (2.0, 1));
    assert_eq!(metrics.scenarios.end_of_teardown(TIME), 12.0);
}

#[test]
fn checks_with_their_own_tag_group_are_all_counted() {
    let mut metrics = metrics_of(json!({"a": users()}));
    for group in ["", "cart", "::cart", "home", "shop::pay", "::pay"] {
        add(&mut metrics, 1, &format!("group={group},check=ok"), &[("checks", 0.0)]);
    }
    let mut counts = Vec::new();
    for check in protocol::checks(&metrics.groups.tree()) {
        counts.push(format!("{} {}", check.path, check.fails));
    }
    counts.sort();
    assert_eq!(
        counts,
        ["::cart::ok 2", "::home::ok 1", "::ok 1", "::pay::ok 1", "::shop::pay::ok 1"]
    );
}

#[test]
fn an_iteration_that_holds_a_session_is_not_stuck() {
    for (tags, samples, stuck) in [
        ("status=101", &[("ws_connecting", 1.0)][..], 0),
        ("status=503", &[("ws_connecting", 1.0)], 1),
        ("name=/a", &[("grpc_req_duration", 1.0)], 1),
        ("name=/a", &[("grpc_req_duration", 1.0), ("grpc_streams", 1.0)], 0),
    ] {
        let mut metrics = metrics_of(json!({"a": users()}));
        add(&mut metrics, 1, &format!("scenario=a,{tags}"), samples);
        end_iteration(&mut metrics, "scenario=a");
        assert_eq!(scenarios(&metrics)["a"].stuck_iterations(), stuck, "{samples:?}");
    }
}

#[test]
fn iterations_are_dropped_for_new_vus_only_until_there_are_all() {
    for (max_vus, vus, dropped, expected) in [
        (100, 30.0, 20.0, (20, 20)),
        // New VUs take long.
        (100, 30.0, 500.0, (20, 500)),
        (100, 100.0, 500.0, (90, 90)),
        (10, 10.0, 5.0, (0, 0)),
    ] {
        let mut metrics = metrics_of(json!({"a": {
            "executor": "constant-arrival-rate", "rate": 99, "duration": "9s", "preAllocatedVUs": 10, "maxVUs": max_vus,
        }}));
        add(
            &mut metrics,
            1,
            "scenario=a",
            &[("dropped_iterations", dropped), ("vus_max", vus)],
        );
        let scenario = scenarios(&metrics)["a"];
        assert_eq!((scenario.added_vus, scenario.dropped_for_new_vus), expected);
    }
}

#[test]
fn the_tags_of_a_script_hide_no_interruption() {
    let mut tagged = users();
    tagged["tags"] = json!({"proto": "rest"});
    let mut metrics = metrics_of(json!({"a": tagged, "b": users()}));
    end_iteration(&mut metrics, "scenario=a,proto=rest");
    end_iteration(&mut metrics, "scenario=a,proto=MQTT");
    // This one sets its tag while it runs.
    end_iteration(&mut metrics, "scenario=b,url=shop");
    add(&mut metrics, 8000, "scenario=b,url=shop", &[("iteration_duration", 1.0)]);
    end_iteration(&mut metrics, "scenario=b,url=shop");
    assert_eq!(["a", "b"].map(|name| scenarios(&metrics)[name].interrupted), [1, 1]);
}

#[test]
fn only_a_grace_time_that_k6_has_granted_shows_a_hang() {
    let ramp = |target: u32| {
        json!({
            "executor": "ramping-vus", "startVUs": 2, "stages": [{"duration": "7s", "target": target}],
            "gracefulStop": "1s", "gracefulRampDown": "0s",
        })
    };
    let stopped_early = json!({"executor": "constant-vus", "duration": "1h"});
    for (scenario, stuck) in [(ramp(4), 1), (ramp(0), 0), (stopped_early, 0)] {
        let mut metrics = metrics_of(json!({"a": scenario}));
        let samples = [("data_sent", 1.0), ("data_received", 1.0), ("iteration_duration", 9.0)];
        for second in 1..=7 {
            add(&mut metrics, 1000 * second, "scenario=a", &samples);
        }
        end_iteration(&mut metrics, "scenario=a");
        assert_eq!(scenarios(&metrics)["a"].stuck_iterations(), stuck, "{scenario}");
    }
}

#[test]
fn the_names_of_checks_and_groups_are_short_and_have_no_secrets() {
    let mut metrics = metrics_of(json!({"a": users()}));
    let name = format!("http://me:hidden@shop/?key=hidden {}", "body ".repeat(999));
    let tags = format!("scenario=a,group=::/pay?token=hidden::{name},check={name}");
    add(&mut metrics, 1, &tags, &[("checks", 0.0), ("group_duration", 1.0)]);
    let check = protocol::checks(&metrics.groups.tree()).remove(0);
    assert!(
        check
            .path
            .starts_with("::/pay?token=…::http://shop/?key=… body"),
        "{check:?}"
    );
    let groups = metrics.requests.breakdown(TIME).groups;
    for name in groups.keys().chain([&check.path]) {
        assert!(name.len() < 500 && !name.contains("hidden"), "{name}");
    }
}

#[test]
fn sessions_and_messages_are_counted_by_second() {
    let mut metrics = metrics_of(json!({"a": users()}));
    add(
        &mut metrics,
        100,
        "status=101",
        &[("ws_connecting", 1.0), ("ws_msgs_sent", 1.0)],
    );
    add(&mut metrics, 200, "status=503", &[("ws_connecting", 1.0)]);
    add(&mut metrics, 300, "", &[("grpc_streams", 1.0), ("grpc_streams_msgs_sent", 1.0)]);
    add(
        &mut metrics,
        1100,
        "",
        &[("ws_msgs_received", 1.0), ("grpc_streams_msgs_received", 1.0)],
    );
    let seconds = metrics.over_time.seconds(0..2).into_values();
    let counts = seconds.map(|second| second.messages);
    let listed: Vec<_> = counts
        .map(|all| [all.sessions, all.sent, all.received])
        .collect();
    assert_eq!(listed, [[2, 2, 0], [0, 0, 2]]);
}
