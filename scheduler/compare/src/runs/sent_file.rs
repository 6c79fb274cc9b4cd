//! How a result goes from one process to another, for `#[serde(with)]`.
//!
//! A [`SummaryFile`] leaves out its [`RunFields`] unless they are those of a single run of tminus. But one of k6's own
//! files has its units there, so they are sent beside it.

use std::sync::Arc;

use record::summary_file::{RunFields, SummaryFile};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub fn serialize<S: Serializer>(file: &SummaryFile, serializer: S) -> Result<S::Ok, S::Error> {
    (file, &file.tminus.run).serialize(serializer)
}

pub fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Arc<SummaryFile>, D::Error> {
    let (mut file, run) = <(SummaryFile, RunFields)>::deserialize(deserializer)?;
    file.tminus.run = run;
    Ok(Arc::new(file))
}
