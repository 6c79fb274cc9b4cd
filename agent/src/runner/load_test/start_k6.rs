//! Starts k6 for the test.

use std::net::{SocketAddr, ToSocketAddrs};

use measure::NewestErrors;

use super::LoadTest;
use crate::agent_options::{RunOptions, Variables};
use crate::clock::ResumedAt;
use crate::end::EndReason;
use crate::k6::arguments::{AddedArguments, OwnSegment};
use crate::k6::script::script_facts::with_variables;
use crate::k6::summary_export::SummaryExport;
use crate::k6::{self, Api, Process, Start};

/// What k6 gets besides what the start needs. By default, nothing.
#[derive(Default)]
pub struct K6Changes {
    /// The value of a further `--out` flag.
    pub output: Option<String>,
    pub variables: Variables,
    pub has_no_thresholds: bool,
    pub has_no_summary: bool,
    /// Gets the errors in k6's log while it runs.
    pub newest_errors: NewestErrors,
}

impl LoadTest {
    /// Starts k6 with `--paused`, and with what the agent adds to the user's command.
    ///
    /// `resumed_at`: empty until k6 is resumed. From then on, the agent also shows k6's progress.
    pub fn start_k6(
        &self,
        options: &RunOptions,
        changes: K6Changes,
        resumed_at: &ResumedAt,
    ) -> Result<(Process, Api), EndReason> {
        self.lock_samples(options)?;
        let parts = self.parts.as_ref();
        let private_export = self
            .export
            .as_ref()
            .ok()
            .and_then(SummaryExport::private_path);
        let is_warm_up_without_totals = options.settings.is_warm_up && private_export.is_none();
        let added = AddedArguments {
            k6: &self.command,
            options: &self.script.options,
            runner: &options.runner,
            is_only_runner: options.is_only_runner(),
            script: options.settings.script.as_deref(),
            earlier_stage: options
                .settings
                .precedes_main_test()
                .then_some(&options.stage),
            segment: OwnSegment::for_runner(options),
            setup: self.setup,
            runs_teardown: self.agent_runs_teardown(),
            has_no_thresholds: changes.has_no_thresholds,
            has_no_summary: changes.has_no_summary || is_warm_up_without_totals,
            export: private_export.or(self.part_of_export()),
            adds_trend_stats: options.settings.adds_trend_stats && self.export.is_ok(),
            k6_version: &self.script.k6_version,
            parts,
        };
        let mut variables = changes.variables;
        if added.has_no_summary && added.k6_version.is_empty() {
            variables.push(("K6_NO_SUMMARY", "true".to_owned()));
        }
        let start = Start {
            command: &with_variables(&self.command, &self.variables),
            variables: self.k6_environment(variables),
            output_for_agent: changes.output,
            added_arguments: added.words(),
            parts,
            lingers: self.waits_after_load(),
            has_part_of_load: OwnSegment::for_runner(options).is_some()
                || !options.is_only_runner(),
            // Several runners on one machine could not share the user's address, so only a single runner uses it.
            users_address: if options.is_only_runner() { self.users_address() } else { None },
            resumed_at: resumed_at.clone(),
            // With several runners, the terminal only shows their combined metrics.
            has_terminal: options.is_only_runner() && options.is_on_terminal(),
            newest_errors: changes.newest_errors,
        };
        let cannot_run = |error| self.cannot_run(error);
        // Unless k6 gets the test on its standard input, it inherits the agent's, because the script may read from it.
        let input = self.standard_input.or_inherited().map_err(cannot_run)?;
        k6::start(start, input).map_err(cannot_run)
    }

    fn k6_environment(&self, added: Variables) -> Vec<(String, String)> {
        let all = self.variables.iter().cloned().chain(added);
        let mut variables: Vec<_> = all.map(|(name, value)| (name.to_owned(), value)).collect();
        if let Some(parts) = &self.parts {
            variables.extend(parts.variables());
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
