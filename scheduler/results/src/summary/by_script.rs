//! A summary's scenarios and their requests, script by script.

use protocol::measurements::Scenario;

use crate::merge::merged_result::{MergedResult, RequestRow};
use crate::summary::measured::MeasuredStage;

pub struct ScenarioWithRequests<'a> {
    /// None if all runners have the same script.
    pub script: Option<&'a str>,
    pub name: &'a str,
    /// None if the name is only a tag that the script gives to requests.
    pub load: Option<&'a Scenario>,
    /// None if it made none, or if no runner reports them.
    pub requests: Option<&'a RequestRow>,
}

impl MeasuredStage {
    /// What the runners of each script measured. The only script of a test has no name.
    pub fn merged_by_script(&self) -> Vec<(Option<&str>, &MergedResult)> {
        if self.scripts.is_empty() {
            return vec![(None, &self.merged)];
        }
        let scripts = self.scripts.iter();
        scripts
            .map(|script| (Some(script.name.as_str()), &script.merged))
            .collect()
    }

    pub fn scenarios_with_requests(&self) -> Vec<ScenarioWithRequests<'_>> {
        let mut all = Vec::new();
        for (script, merged) in self.merged_by_script() {
            let mut other_requests: Vec<_> = merged.scenarios.iter().collect();
            for row in self
                .scenarios
                .iter()
                .filter(|row| row.script.as_deref() == script)
            {
                let position = other_requests
                    .iter()
                    .position(|requests| requests.name == row.name);
                let requests = position.map(|position| other_requests.remove(position));
                all.push(ScenarioWithRequests {
                    script,
                    name: &row.name,
                    load: Some(&row.load),
                    requests,
                });
            }
            for requests in other_requests {
                all.push(ScenarioWithRequests {
                    script,
                    name: &requests.name,
                    load: None,
                    requests: Some(requests),
                });
            }
        }
        all
    }
}
