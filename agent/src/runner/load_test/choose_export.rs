//! Decides where k6 exports its summary. With `--start-only`, the runner's totals come from that file. They are
//! optional, so the agent asks for no export that could change what the user gets from k6.

use std::env;

use program::find_k6::wrapper_mentions;
use protocol::MissingTotals;

use super::LoadTest;
use crate::agent_options::RunOptions;
use crate::k6::summary_export::{EXPORT_VARIABLE, SummaryExport};
use crate::runner::after_load::wait_for_verdict::is_behind_script;

impl LoadTest {
    pub(super) fn choose_export(
        &self,
        options: &RunOptions,
    ) -> Result<SummaryExport, MissingTotals> {
        if options.settings.is_warm_up {
            if self.may_pass_for_main_summary(options) {
                return Err(MissingTotals::SummaryOff);
            }
        } else if let Some(path) = self.path_of_export() {
            return Ok(SummaryExport::new(path));
        }
        // An empty variable does not count, because templates often leave one.
        let has_empty_flag = self.command.values("summary-export").last() == Some(&"");
        if !self.is_start_only || has_empty_flag {
            Err(MissingTotals::ExportOff)
        } else if self.is_summary_off() {
            Err(MissingTotals::SummaryOff)
        } else if self.script.changes_summary {
            Err(MissingTotals::ChangedSummary)
        } else if self.wrapper_may_name_export() {
            Err(MissingTotals::WrapperNamesExport)
        } else {
            SummaryExport::private(self.directory()).map_err(|_| MissingTotals::NotWritten)
        }
    }

    /// Whether something could take a summary of `--warm-up` for that of the main test.
    fn may_pass_for_main_summary(&self, options: &RunOptions) -> bool {
        let is_output_read = self.is_only_runner || is_behind_script(options);
        let may_write_report =
            self.script.has_handle_summary || self.script.unknown_because.is_some();
        is_output_read || may_write_report
    }

    /// k6 takes only one path, so the agent's would replace that of a program between the two.
    fn wrapper_may_name_export(&self) -> bool {
        let is_variable_known = env::var_os(EXPORT_VARIABLE).is_some()
            || self
                .command
                .values("env")
                .iter()
                .any(|flag| flag.starts_with(EXPORT_VARIABLE));
        (self.script.sees_export_variable && !is_variable_known)
            || wrapper_mentions(&self.command, "summary-export")
            || wrapper_mentions(&self.command, EXPORT_VARIABLE)
    }
}
