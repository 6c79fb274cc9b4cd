//! Answers "did my change help?" with one conclusion, and the one fact that decides it.

#[cfg(test)]
mod conclusion_tests;

use std::cmp::Ordering;

use protocol::Protocol;
use serde::{Deserialize, Serialize};

use super::capacity::Capacities;
use super::comparison_finding::ComparisonFinding;
use super::difference::{Difference, Meaning, Quantity};
use super::ending::Ending;
use super::failed_shares::{HALF, failed_share, has_mostly_failed, has_only_hung};
use super::noise::median;
use crate::summary_file::SummaryFile;
use crate::{Finding, Step, StepPair, Summary};

/// These times include the script's own `sleep()`, which is often random.
const TIMES_WITH_PAUSES: [&str; 3] =
    ["iteration_duration", "group_duration", "ws_session_duration"];
/// These fall if the target stops answering. `http_reqs` also falls if a change has made requests unnecessary.
const RATES_OF_ANSWERS: [&str; 3] =
    ["iterations", "ws_msgs_received", "grpc_streams_msgs_received"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    Better,
    Worse,
    /// No clear change.
    Same,
}

#[derive(Debug, Clone)]
pub struct Conclusion {
    pub change: Change,
    pub fact: DecidingFact,
}

/// With [`Change::Same`], it is what comes closest to a change.
#[derive(Debug, Clone)]
pub enum DecidingFact {
    /// The steps with the highest load that held.
    HeldLoad(Box<StepPair>),
    /// The successful requests per second at the highest load.
    GoodRateAtPeak(Difference),
    /// The median at the first step that has enough requests.
    FirstMedian(Difference, Box<Step>),
    /// A number of the whole run, or of one endpoint.
    Value(Difference),
    /// From this second on, one side's target was down, while the other's went on serving.
    WentDown(i64),
    /// Unlike the earlier runs, this one has finished no request.
    NoRequests,
    /// The other way round.
    NoRequestsBefore,
    /// These shares of requests or checks failed, so the times say nothing.
    MostlyFailed { before: f64, now: f64 },
}

/// What a conclusion is drawn from.
pub(super) struct Evidence<'a> {
    pub now: &'a SummaryFile,
    pub before: &'a [&'a SummaryFile],
    pub differences: &'a [Difference],
    /// None unless the steps count instead of the totals.
    pub capacities: Option<&'a Capacities<'a>>,
}

impl Summary {
    /// None if nothing was compared.
    pub fn conclusion(&self) -> Option<&Conclusion> {
        self.findings.iter().find_map(|finding| match finding {
            Finding::Comparison(ComparisonFinding::Concluded(conclusion)) => Some(&**conclusion),
            _ => None,
        })
    }
}

impl Change {
    pub fn of(difference: &Difference) -> Self {
        if difference.fails {
            return Self::Worse;
        }
        match difference.meaning {
            Meaning::Worse => Self::Worse,
            Meaning::Better => Self::Better,
            Meaning::Usual | Meaning::Different => Self::Same,
        }
    }
}

impl Conclusion {
    pub(super) fn of_value(difference: &Difference) -> Self {
        Self {
            change: Change::of(difference),
            fact: DecidingFact::Value(difference.clone()),
        }
    }

    /// The user's own limit says what a clear change is to them, so a run that fails the gate is worse.
    pub(super) fn with_gate(self, differences: &[Difference]) -> Self {
        let failed = largest(differences.iter().filter(|value| value.fails));
        match failed {
            Some(failed) if self.change != Change::Worse => Self::of_value(failed),
            _ => self,
        }
    }

    /// Calls a number better or worse only if that does not mislead, as the times of quick failures would.
    ///
    /// `are_totals_true`: whether neither an overload nor an outage distorts them.
    pub(super) fn label(&self, difference: &mut Difference, are_totals_true: bool) {
        let own = Change::of(difference);
        let is_price_of_gain =
            are_totals_true && own == Change::Worse && self.change == Change::Better;
        let is_unexplained_rate = are_totals_true
            && self.change == Change::Same
            && difference.quantity == Quantity::Throughput;
        if difference.fails {
            difference.meaning = Meaning::Worse;
        } else if own != Change::Same && own != self.change && !is_price_of_gain {
            difference.meaning =
                if is_unexplained_rate { Meaning::Different } else { Meaning::Usual };
        }
    }
}

impl Evidence<'_> {
    /// The first rule that applies decides. None without any number in common.
    pub fn conclusion(&self) -> Option<Conclusion> {
        let has_requests = |run: &SummaryFile| run.metrics.has_samples("http_reqs");
        if self.before.iter().all(|run| has_requests(run)) && !has_requests(self.now) {
            return Some(Conclusion { change: Change::Worse, fact: DecidingFact::NoRequests });
        }
        if self.before.iter().all(|run| has_only_hung(run)) && !has_mostly_failed(self.now) {
            return Some(Conclusion {
                change: Change::Better,
                fact: DecidingFact::NoRequestsBefore,
            });
        }
        if let Some(by_steps) = self.capacities.and_then(by_steps) {
            let flatters = match by_steps.change {
                Change::Better => true,
                Change::Same => has_mostly_failed(self.now),
                Change::Worse => false,
            };
            let is_false_gain = flatters && self.has_more_wrong_answers();
            let says_nothing = by_steps.change == Change::Same && self.have_both_mostly_failed();
            if !is_false_gain && !says_nothing {
                return Some(self.by_ending(by_steps.change).unwrap_or(by_steps));
            }
        }
        if let Some(failures) = clearest(&self.failures()) {
            return Some(Conclusion::of_value(failures));
        }
        if self.have_both_mostly_failed() {
            let before = Vec::from_iter(self.before.iter().map(|run| failed_share(run)));
            let fact =
                DecidingFact::MostlyFailed { before: median(&before), now: failed_share(self.now) };
            return Some(Conclusion { change: Change::Same, fact });
        }
        let latencies = self.latencies();
        let (medians, percentiles): (Vec<_>, Vec<_>) =
            latencies.iter().partition(|time| time.statistic == "med");
        let time = clearest(&percentiles).or(clearest(&medians));
        // The times lack what was never answered, so they count only if they agree with the rate.
        let rate = clearest(&self.collapsed_rates());
        let agreeing_time =
            time.filter(|time| rate.is_none_or(|rate| rate.meaning == time.meaning));
        if let Some(deciding) = agreeing_time.or(rate).or(clearest(&self.jumps())) {
            return Some(Conclusion::of_value(deciding));
        }
        let rates = self.select(|value| value.quantity == Quantity::Throughput);
        let changed_rates = rates
            .into_iter()
            .filter(|rate| rate.meaning != Meaning::Usual);
        let closest = largest(latencies.into_iter().chain(changed_rates))
            .or(largest(self.differences.iter()))?;
        Some(Conclusion { change: Change::Same, fact: DecidingFact::Value(closest.clone()) })
    }

    /// A target that stays down is worse, whatever it took before. One that no longer does is better, unless it takes less.
    fn by_ending(&self, by_steps: Change) -> Option<Conclusion> {
        let now = Ending::of(self.now);
        let before = Vec::from_iter(self.before.iter().map(|run| Ending::of(run)));
        let is_new = by_steps != Change::Worse && before.iter().all(|run| run.has_outlived(now));
        let is_mended = by_steps == Change::Same && before.iter().all(|run| now.has_outlived(*run));
        if is_new {
            Some(Conclusion {
                change: Change::Worse,
                fact: DecidingFact::WentDown(now.down_from()?),
            })
        } else if is_mended {
            let fact = DecidingFact::WentDown(before.last()?.down_from()?);
            Some(Conclusion { change: Change::Better, fact })
        } else {
            None
        }
    }

    fn select(&self, is_wanted: impl Fn(&Difference) -> bool) -> Vec<&Difference> {
        let all = self.differences.iter();
        all.filter(|value| is_wanted(value)).collect()
    }

    fn failures(&self) -> Vec<&Difference> {
        self.select(|value| {
            (value.is_judged || value.is_counted_by_script) && value.quantity.is_share()
        })
    }

    /// Whether the script finds more answers wrong, although no more requests fail. Steps count such responses as good.
    pub fn has_more_wrong_answers(&self) -> bool {
        let mut worse = self.failures();
        worse.retain(|share| share.meaning == Meaning::Worse);
        !worse.is_empty() && worse.iter().all(|share| share.is_of_wrong_answers())
    }

    fn have_both_mostly_failed(&self) -> bool {
        has_mostly_failed(self.now) && self.before.iter().all(|run| has_mostly_failed(run))
    }

    /// The rates that show a target that stopped answering: on the side with the lower rate, iterations hung. Without
    /// that evidence, a rate must have halved.
    fn collapsed_rates(&self) -> Vec<&Difference> {
        let has_hung = |run: &SummaryFile| {
            run.scenarios()
                .iter()
                .any(|row| row.load.stuck_iterations() > 0)
        };
        let hung_now = has_hung(self.now);
        let hung_before = self.before.iter().all(|run| has_hung(run));
        // A script that throws skips its pauses.
        let were_rates_true = !self.before.iter().any(|run| run.threw_throughout());
        self.select(|rate| {
            let has_halved = were_rates_true && rate.change <= -HALF;
            let has_collapsed = match rate.meaning {
                Meaning::Worse => hung_now || has_halved,
                Meaning::Better => hung_before && !hung_now,
                Meaning::Usual | Meaning::Different => false,
            };
            rate.is_judged && RATES_OF_ANSWERS.contains(&rate.metric.as_str()) && has_collapsed
        })
    }

    /// The median and the judged percentile of the requests' durations. Without requests, those of the other times.
    fn latencies(&self) -> Vec<&Difference> {
        let times = self.select(|value| {
            let is_main_statistic = value.is_judged || value.statistic == "med";
            value.quantity == Quantity::Time && is_main_statistic && !value.is_of_part()
        });
        let mut of_requests = times.clone();
        // A WebSocket's duration is only that of its handshake.
        of_requests.retain(|time| {
            Protocol::of_duration_metric(&time.metric)
                .is_some_and(|protocol| protocol != Protocol::WebSocket)
        });
        let mut without_pauses = times.clone();
        without_pauses.retain(|time| !has_pauses(time));
        let choices = [of_requests, without_pauses, times];
        let first_choice = choices.into_iter().find(|times| !times.is_empty());
        first_choice.unwrap_or_default()
    }

    /// One endpoint or one of the script's own Trends has too few samples to show a smaller change.
    fn jumps(&self) -> Vec<&Difference> {
        self.select(|value| value.has_jumped && !has_pauses(value))
    }
}

fn by_steps(capacities: &Capacities) -> Option<Conclusion> {
    let held = capacities.held_steps().map(Box::new);
    let change = match capacities.order_of_held_loads() {
        Ordering::Greater => Change::Better,
        Ordering::Less => Change::Worse,
        Ordering::Equal => Change::Same,
    };
    if let Some(held) = held
        && change != Change::Same
    {
        return Some(Conclusion { change, fact: DecidingFact::HeldLoad(held) });
    }
    let good_rate = capacities.good_rate_at_peak()?;
    if good_rate.meaning == Meaning::Usual
        && let Some((median, step)) = capacities.first_median()
        && median.has_changed_like_a_percentile()
    {
        let change = Change::of(&median);
        let fact = DecidingFact::FirstMedian(median, Box::new(step.clone()));
        return Some(Conclusion { change, fact });
    }
    Some(Conclusion {
        change: Change::of(&good_rate),
        fact: DecidingFact::GoodRateAtPeak(good_rate),
    })
}

fn has_pauses(time: &Difference) -> bool {
    TIMES_WITH_PAUSES.contains(&protocol::without_tags(&time.metric))
}

/// The first loss, or else the first gain. Requests come before checks, and totals before their parts.
fn clearest<'a>(values: &[&'a Difference]) -> Option<&'a Difference> {
    let first = |meaning| {
        values
            .iter()
            .copied()
            .find(|value| value.meaning == meaning)
    };
    first(Meaning::Worse).or(first(Meaning::Better))
}

fn largest<'a>(values: impl Iterator<Item = &'a Difference>) -> Option<&'a Difference> {
    values.max_by(|one, other| one.change.abs().total_cmp(&other.change.abs()))
}
