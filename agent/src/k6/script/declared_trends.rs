//! Which of a script's own Trends hold times. k6's export does not say so, and asking k6 during the test would make it
//! sort all their samples.

use protocol::without_tags;
use serde::{Deserialize, Serialize};

/// Each `new Trend(…)` in the code.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DeclaredTrends(pub Vec<DeclaredTrend>);

#[derive(Debug, Serialize, Deserialize)]
pub struct DeclaredTrend {
    /// None if it is computed.
    pub name: Option<String>,
    /// The fixed texts in a computed name, such as `_time` in `${step}_time`.
    pub fixed_parts: Vec<String>,
    /// False also if that is computed.
    pub is_time: bool,
}

impl DeclaredTrends {
    /// `metric` may have tags. False if the code does not show it.
    pub fn is_time(&self, metric: &str) -> bool {
        let with_name = |name| {
            self.0
                .iter()
                .filter(move |trend| trend.name.as_deref() == name)
        };
        let mut candidates: Vec<_> = with_name(Some(without_tags(metric))).collect();
        if candidates.is_empty() {
            let may_be_it = |trend: &&DeclaredTrend| {
                trend
                    .fixed_parts
                    .iter()
                    .all(|part| without_tags(metric).contains(part))
            };
            candidates = with_name(None).filter(may_be_it).collect();
        }
        !candidates.is_empty() && candidates.iter().all(|trend| trend.is_time)
    }
}

#[cfg(test)]
mod tests {
    use crate::k6::script::module_reader::Code;

    #[test]
    fn a_trend_is_a_time_if_each_declaration_that_can_be_its_own_says_so() {
        for (script, is_time) in [
            ("new Trend('wait', true)", true),
            ("new metrics.Trend(`wait`, !0)", true),
            ("new Trend('wait')", false),
            ("new Trend('wait', false)", false),
            ("new Trend('wait', isTime)", false),
            ("new Trend('other', true)", false),
            ("new Counter('wait', true)", false),
            ("new Trend(name, true); new Trend('items')", true),
            ("new Trend(nameOf('step'), true)", true),
            ("new Trend(name, true); new Trend('wait')", false),
            ("new Trend(name, true); new Trend(`${name}_size`)", true),
            ("new Trend(name + 'it', true); new Trend('size_' + name + '_' + unit)", true),
            ("new Trend(name, true); new Trend(`${name}it`)", false),
        ] {
            let mut code = Code::default();
            assert!(code.add_module(script));
            assert_eq!(code.trends.is_time("wait{step:pay}"), is_time, "{script}");
        }
    }
}
