//! How the record of a run goes from one process to another, for `#[serde(with)]`.
//!
//! [`TminusFields`] leaves out its [`RunFields`] unless they are those of a single run of tminus. But one of k6's own
//! files has its units there, so they are sent beside it.

use std::sync::Arc;

use record::RunRecord;
use record::summary_file::{Metrics, RunFields, TminusFields};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub fn serialize<S: Serializer>(record: &RunRecord, serializer: S) -> Result<S::Ok, S::Error> {
    (&record.metrics, &record.tminus, &record.tminus.run).serialize(serializer)
}

pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<RunRecord>, D::Error> {
    let (metrics, tminus, run) = <(Metrics, TminusFields, RunFields)>::deserialize(deserializer)?;
    Ok(Arc::new(RunRecord { metrics, tminus: TminusFields { run, ..tminus } }))
}
