//! What the steps say about how much a target can take. The totals of a run that overloads it measure only by how much.

use std::cmp::Ordering;

use protocol::Condition;

use super::difference::{ComparedValue, Difference, Meaning, Quantity};
use crate::steps::{FEWEST_MISSES, FEWEST_SAMPLES, MANY_FAILED_SHARE};
use crate::summary_file::SummaryFile;
use crate::{Step, StepPair, TurningPoints};

/// Two loads differ if the lowest of one is over this many times the highest of the other.
const LOAD_FACTOR: f64 = 1.1;
/// A step with this share of failures has overloaded the target.
const OVERLOADED_SHARE: f64 = 0.1;
const REQUESTS_FOR_MEDIAN: u64 = 50;
/// Without thresholds, a step that dropped more than one iteration per this many requests did not hold.
const REQUESTS_PER_DROP: u64 = 20;
/// A scenario that ended before this share of its time was cut short.
const WHOLE_TIME: f64 = 0.95;

/// The steps of runs with the same plan.
pub struct Capacities<'a> {
    now: RunSteps<'a>,
    /// Not empty, and sorted by the load that held.
    before: Vec<RunSteps<'a>>,
    measure: Measure,
}

struct RunSteps<'a> {
    run: &'a SummaryFile,
    steps: &'a [Step],
    peak: usize,
    held: Option<usize>,
}

/// What rises from step to step. A test may have both VUs and a rate.
#[derive(Clone, Copy)]
enum Measure {
    Rate,
    Vus,
}

/// Up to 0.10, a step could hold although its requests failed, if no threshold was about them.
pub fn withdraw_marks_of_failing_steps(run: &mut SummaryFile) {
    let allowed = allowed_failures(run);
    for step in &mut run.tminus.run.steps {
        if step.holds == Some(true) && is_failing(step, allowed) {
            step.holds = None;
        }
    }
}

impl<'a> Capacities<'a> {
    /// None unless both sides have steps.
    pub fn of(now: &'a SummaryFile, before: &[&'a SummaryFile]) -> Option<Self> {
        let now = RunSteps::of(now)?;
        let measure = Measure::of(now.steps);
        let mut before = Vec::from_iter(before.iter().filter_map(|run| RunSteps::of(run)));
        let height = |run: &RunSteps| run.held_load(measure)[1];
        before.sort_by(|one, other| height(one).total_cmp(&height(other)));
        (!before.is_empty()).then_some(Self { now, before, measure })
    }

    pub fn are_both_overloaded(&self) -> bool {
        self.now.is_overloaded() && self.holds_for_most_earlier_runs(RunSteps::is_overloaded)
    }

    /// Whether a threshold ended the earlier ramps. A run that gets further has more load in its totals, so only the
    /// load that held can be judged.
    pub fn were_ramps_aborted(&self) -> bool {
        let has_held_any = self.typical().held.is_some() || self.now.held.is_some();
        let has_reached_limit = self.now.was_aborted() || self.now.held.is_some();
        self.holds_for_most_earlier_runs(RunSteps::was_aborted)
            && has_reached_limit
            && has_held_any
            && self.have_same_thresholds()
    }

    /// The steps with the highest load that held. None if that means something else on each side.
    pub fn held_steps(&self) -> Option<StepPair> {
        let pair = StepPair {
            before: self.typical().held_step().cloned(),
            now: self.now.held_step().cloned(),
        };
        self.have_same_thresholds().then_some(pair)
    }

    /// `Equal` unless the two loads lie clearly apart.
    pub fn order_of_held_loads(&self) -> Ordering {
        let [lowest_before, highest_before] = self.typical().held_load(self.measure);
        let [lowest_now, highest_now] = self.now.held_load(self.measure);
        if self.now.held.is_some() && lowest_now > LOAD_FACTOR * highest_before {
            Ordering::Greater
        } else if self.typical().held.is_some() && lowest_before > LOAD_FACTOR * highest_now {
            Ordering::Less
        } else {
            Ordering::Equal
        }
    }

    /// The highest load that held, for the gate.
    pub fn held_load(&self, allowed_change: Option<f64>) -> Option<Difference> {
        let height = |run: &RunSteps| run.held_load(self.measure)[1];
        let value = ComparedValue {
            metric: "held_load",
            statistic: self.measure.unit(),
            quantity: Quantity::Load,
            is_judged: true,
            now: height(&self.now),
            before: self.before.iter().map(height).collect(),
        };
        let mut difference = Difference::new(value, allowed_change)?;
        // An unchanged target gives way one step earlier or later.
        if self.order_of_held_loads() == Ordering::Equal {
            difference.put_down_to_noise();
        }
        Some(difference)
    }

    /// The successful requests per second at the highest load.
    pub fn good_rate_at_peak(&self) -> Option<Difference> {
        let good_rate = |run: &RunSteps| run.steps[run.peak].good_per_second;
        let value = ComparedValue {
            metric: "steps",
            statistic: "good/s",
            quantity: Quantity::Throughput,
            is_judged: false,
            now: good_rate(&self.now),
            before: self.before.iter().map(good_rate).collect(),
        };
        let mut difference = Difference::new(value, None)?;
        let has_few = |run: &RunSteps| successes(&run.steps[run.peak]) < FEWEST_SAMPLES;
        if has_few(&self.now) && has_few(self.typical()) {
            difference.meaning = Meaning::Usual;
        }
        Some(difference)
    }

    /// The median at the lowest load that has enough requests, and that step. None if failures distort it.
    pub fn first_median(&self) -> Option<(Difference, &Step)> {
        let step = self.now.first_busy_step()?;
        let mut before = Vec::new();
        for run in &self.before {
            before.extend(run.first_busy_step().and_then(|earlier| earlier.median));
        }
        let value = ComparedValue {
            metric: "steps",
            statistic: "med",
            quantity: Quantity::Time,
            is_judged: false,
            now: step.median?,
            before,
        };
        Some((Difference::new(value, None)?, step))
    }

    fn typical(&self) -> &RunSteps<'a> {
        &self.before[self.before.len() / 2]
    }

    fn holds_for_most_earlier_runs(&self, condition: fn(&RunSteps<'a>) -> bool) -> bool {
        2 * self.before.iter().filter(|run| condition(run)).count() > self.before.len()
    }

    fn have_same_thresholds(&self) -> bool {
        self.typical().run.metrics.thresholds() == self.now.run.metrics.thresholds()
    }
}

impl<'a> RunSteps<'a> {
    fn of(run: &'a SummaryFile) -> Option<Self> {
        let steps = &run.tminus.run.steps;
        let TurningPoints { peak, highest_held, .. } = TurningPoints::of(steps)?;
        let is_judged = steps.iter().any(|step| step.holds.is_some());
        let held = if is_judged || !run.metrics.thresholds().is_empty() {
            highest_held
        } else {
            steps[..=peak].iter().rposition(has_served_its_load)
        };
        Some(Self { run, steps, peak, held })
    }

    fn held_step(&self) -> Option<&'a Step> {
        Some(&self.steps[self.held?])
    }

    /// The lowest and the highest load of the step that held. If none did, the steps before the first bad one may have.
    fn held_load(&self, measure: Measure) -> [f64; 2] {
        if let Some(step) = self.held_step() {
            return measure.range(step);
        }
        let allowed = allowed_failures(self.run);
        let may_have_held = |step: &&Step| {
            step.holds.is_none() && !step.has_given_way() && !is_failing(step, allowed)
        };
        let open = self.steps[..self.peak].iter().take_while(may_have_held);
        [0.0, open.last().map_or(0.0, |step| measure.range(step)[1])]
    }

    fn is_overloaded(&self) -> bool {
        let allowed = allowed_failures(self.run).max(OVERLOADED_SHARE);
        let is_too_much = |step: &Step| step.holds == Some(false) || is_failing(step, allowed);
        self.steps.iter().any(is_too_much)
    }

    fn was_aborted(&self) -> bool {
        let scenarios = self.run.scenarios();
        let mut loads = scenarios.iter().map(|row| row.load);
        let is_cut_short = loads.any(|load| {
            load.planned_end()
                .is_some_and(|end| load.end < WHOLE_TIME * end)
        });
        is_cut_short && self.run.tminus.exit_code == Some(protocol::exit::THRESHOLDS)
    }

    fn first_busy_step(&self) -> Option<&'a Step> {
        let mut steps = self.steps.iter();
        let step = steps.find(|step| step.requests >= REQUESTS_FOR_MEDIAN)?;
        (!is_failing(step, OVERLOADED_SHARE)).then_some(step)
    }
}

impl Measure {
    fn of(steps: &[Step]) -> Self {
        let does_rate_vary = steps.windows(2).any(|pair| pair[0].rate != pair[1].rate);
        let has_vus = steps.iter().any(|step| step.vus.is_some());
        if has_vus && !does_rate_vary { Self::Vus } else { Self::Rate }
    }

    fn range(self, step: &Step) -> [f64; 2] {
        let ends = match self {
            Self::Rate => step.rate,
            Self::Vus => step.vus,
        };
        let [first, last] = ends.unwrap_or_default();
        [first.min(last), first.max(last)]
    }

    fn unit(self) -> &'static str {
        match self {
            Self::Rate => "iterations/s",
            Self::Vus => "users",
        }
    }
}

/// The share of requests that may fail in a step that holds.
fn allowed_failures(run: &SummaryFile) -> f64 {
    let mut limits = Vec::new();
    for (metric, expression) in run.metrics.thresholds() {
        if metric == "http_req_failed"
            && let Some(condition) = Condition::parse(expression)
        {
            limits.push(condition.limit);
        }
    }
    let strictest = limits.into_iter().reduce(f64::min);
    strictest.unwrap_or(0.0).max(MANY_FAILED_SHARE)
}

fn is_failing(step: &Step, allowed_share: f64) -> bool {
    let share = step.failed_share().unwrap_or(0.0);
    step.failed >= FEWEST_MISSES && share >= allowed_share
}

fn successes(step: &Step) -> u64 {
    step.requests.saturating_sub(step.failed)
}

/// What "held" means for a script without thresholds.
fn has_served_its_load(step: &Step) -> bool {
    let has_dropped = step.dropped > step.requests / REQUESTS_PER_DROP;
    successes(step) >= FEWEST_SAMPLES
        && !is_failing(step, MANY_FAILED_SHARE)
        && !has_dropped
        && !step.has_given_way()
}
