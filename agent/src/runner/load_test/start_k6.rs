//! Starts k6 for the test, with a pipe for its samples.

use std::net::{SocketAddr, ToSocketAddrs};
use std::{env, io};

use measure::Samples;
use measure::metrics::{JudgedPart, Metrics};

use super::LoadTest;
use crate::agent_options::RunOptions;
use crate::clock::ResumedAt;
use crate::end::EndReason;
use crate::k6::arguments::{AddedArguments, OwnSegment};
use crate::k6::go_runtime::HeapUse;
use crate::k6::named_files::variables_with_name;
use crate::k6::script::script_facts::{is_older_than, with_variables};
use crate::k6::script::script_thresholds::selections;
use crate::k6::{self, Api, Process, Start, go_runtime};

/// Makes k6 end its series in Prometheus, which would otherwise show their last values for five more minutes.
const STALE_MARKERS: &str = "K6_PROMETHEUS_RW_STALE_MARKERS";
/// A guess for a runner whose VUs send as many requests as they can.
const USUAL_REQUESTS_PER_SECOND: f64 = 4_000.0;

impl LoadTest {
    fn heap_use(&self, options: &RunOptions) -> HeapUse {
        let share_of_load = OwnSegment::of_runner(options).map_or(1.0, OwnSegment::share);
        let seconds = self
            .planned_duration(options)
            .unwrap_or_default()
            .as_secs_f64();
        let requests = match self.planned_iterations(options) {
            Some(iterations) => iterations as f64,
            None => seconds * USUAL_REQUESTS_PER_SECOND,
        };
        HeapUse {
            vus: self
                .script
                .load
                .most_vus()
                .map(|vus| vus as f64 * share_of_load),
            loaded_bytes: self.script.bytes_in_each_vu,
            kept_requests: if self.has_no_summary { 0.0 } else { requests },
        }
    }

    /// Creates the pipe for k6's samples, and begins to read from it.
    pub fn receive_samples(&self, options: &RunOptions) -> io::Result<Samples> {
        // The marker's name is unique on this machine.
        let pipe = self.marker.with_added_extension("samples");
        let metrics_with_thresholds = selections(&self.script.options);
        let mut scenarios = self.planned_scenarios(options);
        if options.settings.stop_after.is_some() {
            for plan in &mut scenarios {
                // They are stopped before they are done.
                plan.scenario.planned = None;
                plan.load.remove_grace();
            }
        }
        let new_metrics = || {
            Metrics::new(
                metrics_with_thresholds.clone(),
                scenarios.clone(),
                self.waits_after_load(),
            )
        };
        let mut metrics = new_metrics();
        metrics.tallies = self.threshold_tallies();
        if options.settings.skipped().is_some() {
            metrics.judged =
                Some(Box::new(JudgedPart::new(new_metrics(), metrics_with_thresholds.clone())));
        }
        Samples::receive(pipe, metrics)
    }

    /// Starts k6 with `--paused`, and with what the agent adds to the user's command.
    ///
    /// `resumed_at`: empty until k6 is resumed. From then on, the agent also shows k6's progress.
    pub fn start_k6(
        &self,
        options: &RunOptions,
        samples: &Samples,
        resumed_at: &ResumedAt,
    ) -> Result<(Process, Api), EndReason> {
        let name_in_files = self.name_in_files.as_deref();
        let added = AddedArguments {
            k6: &self.command,
            options: &self.script.options,
            runner: &options.runner,
            is_alone: options.is_only_runner(),
            script: options.settings.script.as_deref(),
            earlier_stage: options
                .settings
                .precedes_main_test()
                .then_some(&options.stage),
            part: OwnSegment::of_runner(options),
            setup: self.setup,
            runs_teardown: self.agent_runs_teardown(),
            judges_thresholds: self.agent_evaluates_thresholds,
            has_no_summary: self.has_no_summary,
            k6_version: &self.script.k6_version,
            name_in_files,
        };
        let start = Start {
            command: &with_variables(&self.command, &self.variables),
            variables: self.k6_environment(options),
            output_for_agent: samples.value_of_out_flag(is_older_than(
                &self.script.k6_version,
                0,
                44,
            )),
            added_arguments: added.words(),
            name_in_files,
            lingers: self.waits_after_load(),
            has_part_of_load: OwnSegment::of_runner(options).is_some() || !options.is_only_runner(),
            // Several runners on one machine could not share the user's address, so only a single runner uses it.
            users_address: if options.is_only_runner() { self.users_address() } else { None },
            resumed_at: resumed_at.clone(),
            // With several runners, the terminal only shows their combined metrics.
            has_terminal: options.is_only_runner() && options.is_on_terminal(),
            newest_errors: samples.newest_errors.clone(),
        };
        let cannot_run = |error| EndReason::CannotRun(self.command.words[0].clone(), error);
        // Unless k6 gets the test on its standard input, it inherits the agent's, because the script may read from it.
        let input = self.standard_input.or_inherited().map_err(cannot_run)?;
        k6::start(start, input).map_err(cannot_run)
    }

    fn k6_environment(&self, options: &RunOptions) -> Vec<(String, String)> {
        // These limit k6's memory and CPUs, which the runners on one machine share.
        let runtime_variables =
            go_runtime::variables(options.runners_here(), self.heap_use(options));
        let mut variables = Vec::new();
        for (name, value) in self.variables.iter().cloned().chain(runtime_variables) {
            variables.push((name.to_owned(), value));
        }
        if options.settings.precedes_main_test() && env::var_os(STALE_MARKERS).is_none() {
            variables.push((STALE_MARKERS.to_owned(), "true".to_owned()));
        }
        if let Some(name) = &self.name_in_files {
            variables.extend(variables_with_name(name));
            // Several dashboards cannot share a port. With 0, each uses a free one.
            variables.push(("K6_WEB_DASHBOARD_PORT".to_owned(), "0".to_owned()));
        }
        variables
    }

    /// The address that the user chose for k6's API, such as `localhost:6565`.
    fn users_address(&self) -> Option<SocketAddr> {
        let address = self.command.setting("address")?;
        let addresses: Vec<_> = address.to_socket_addrs().ok()?.collect();
        // If a name such as `localhost` has an IPv4 and an IPv6 address, k6 listens on the IPv4 one.
        let ipv4_address = addresses.iter().find(|address| address.is_ipv4());
        ipv4_address.or(addresses.first()).copied()
    }
}
