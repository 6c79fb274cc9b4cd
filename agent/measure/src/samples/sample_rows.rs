//! Reads the rows of k6's CSV output, and adds them up. A request has about 15 rows, so this code runs up to 300,000
//! times a second.

use std::io::BufRead;
use std::str;

use rustc_hash::FxHashMap;

use super::sample_times::SampleTimes;
use crate::metrics::{Metrics, SampleTime, Series, Tags};
use crate::steady_time::Nanoseconds;

/// Each row begins with the metric's name, the time and the value.
const COLUMNS_BEFORE_TAGS: usize = 3;
/// The column with the script's tags, such as `page=cart&kind=a`.
const CUSTOM_TAGS_COLUMN: &str = "extra_tags";
/// The column with values that differ from sample to sample, such as the iteration number. Thresholds cannot use it.
const METADATA_COLUMN: &str = "metadata";

/// A [`Series`] lists the totals that samples with one metric and one set of tags count towards. It is cached, so that
/// the same tags are not parsed again. The cache needs a maximum, because every request may have a different URL.
const MAX_CACHED_SERIES: usize = 10_000;

#[derive(Default)]
pub struct RowReader {
    /// None until the header has arrived.
    columns: Option<Columns>,
    /// The beginning of a row whose end has not arrived. It never does if k6 is killed.
    unread: Vec<u8>,
    /// By metric: the series of all its samples. None if that depends on their tags.
    untagged_series: FxHashMap<Vec<u8>, Option<Series>>,
    series_cache: FxHashMap<Vec<u8>, Series>,
    /// The key for the cache. One buffer serves all rows, to avoid an allocation per sample.
    metric_and_tags: Vec<u8>,
}

impl RowReader {
    /// Adds up the rows that the next bytes of k6's output complete.
    pub fn read(&mut self, bytes: &[u8], metrics: &mut Metrics, times: &mut SampleTimes) {
        let mut unread = std::mem::take(&mut self.unread);
        unread.extend_from_slice(bytes);
        let mut start = 0;
        while let Some(line) = first_row(&unread[start..]) {
            self.read_row(line, metrics, times);
            start += line.len() + 1;
        }
        unread.drain(..start);
        self.unread = unread;
    }

    fn read_row(&mut self, line: &[u8], metrics: &mut Metrics, times: &mut SampleTimes) {
        let Some(columns) = &self.columns else {
            self.columns = Some(Columns::new(line));
            return;
        };
        let Some(row) = columns.split(line) else {
            return;
        };
        let at = times.place(row.stamp);
        let is_precise = !times.has_step_since_start();
        let time = SampleTime { at, is_precise };
        let value = row.value;
        metrics.series_count.add(row.metric, row.tags);

        match self.untagged_series.get(row.metric) {
            Some(Some(series)) => return metrics.add(series, time, value),
            Some(None) => {}
            None => {
                let metric = text(row.metric);
                let series = (!metrics.uses_tags(metric))
                    .then(|| metrics.series(metric, &columns.tags(b"")));
                self.untagged_series.insert(row.metric.to_owned(), series);
            }
        }

        self.metric_and_tags.clear();
        self.metric_and_tags.extend_from_slice(row.metric);
        self.metric_and_tags.push(b',');
        self.metric_and_tags.extend_from_slice(row.tags);
        if let Some(series) = self.series_cache.get(&self.metric_and_tags) {
            metrics.add(series, time, value);
            return;
        }
        let series = metrics.series(text(row.metric), &columns.tags(row.tags));
        metrics.add(&series, time, value);
        if self.series_cache.len() == MAX_CACHED_SERIES {
            self.series_cache.clear();
        }
        self.series_cache
            .insert(self.metric_and_tags.clone(), series);
    }
}

/// The first row, without its line break. None if it is not complete.
fn first_row(bytes: &[u8]) -> Option<&[u8]> {
    let mut rest = bytes;
    let mut is_within_quotes = false;
    loop {
        let from_line_on = rest;
        // This finds a byte much faster than a loop does.
        let length = rest.skip_until(b'\n').ok()?;
        let line = from_line_on[..length].strip_suffix(b"\n")?;
        // A line break within quotes does not end the row. It belongs to a tag, such as the name of a check.
        if line.contains(&b'"') {
            let quotes = line.iter().filter(|byte| **byte == b'"').count();
            is_within_quotes ^= !quotes.is_multiple_of(2);
        }
        if !is_within_quotes {
            return Some(&bytes[..bytes.len() - rest.len() - 1]);
        }
    }
}

/// Splits a part of a row into its values, and removes their quotes: `a,"b,""c"""` has `a` and `b,"c"`.
fn values(columns: &[u8]) -> Vec<Vec<u8>> {
    let mut values = Vec::new();
    let mut value = Vec::new();
    let mut is_within_quotes = false;
    let mut bytes = columns.iter().copied().peekable();
    while let Some(byte) = bytes.next() {
        if byte == b',' && !is_within_quotes {
            values.push(std::mem::take(&mut value));
        } else if byte != b'"' {
            value.push(byte);
        } else if is_within_quotes && bytes.next_if_eq(&b'"').is_some() {
            value.push(b'"');
        } else {
            is_within_quotes = !is_within_quotes;
        }
    }
    values.push(value);
    values
}

/// A sample as k6 wrote it.
struct Row<'a> {
    metric: &'a [u8],
    /// What the machine's clock showed when k6 measured it. [`SampleTimes::place`] converts it to the steady time.
    stamp: Nanoseconds,
    value: f64,
    /// The columns with tags, as they are in the file.
    tags: &'a [u8],
}

/// The layout of the CSV file, which depends on the script's option `systemTags`.
struct Columns {
    /// The names of the columns that hold tags.
    tags: Vec<String>,
    has_metadata: bool,
}

impl Columns {
    fn new(header: &[u8]) -> Self {
        let names = text(header).split(',').map(str::to_owned);
        let mut tags: Vec<String> = names.skip(COLUMNS_BEFORE_TAGS).collect();
        let has_metadata = tags.last().is_some_and(|name| name == METADATA_COLUMN);
        if has_metadata {
            tags.pop();
        }
        Self { tags, has_metadata }
    }

    /// Splits a row into its metric, time, value and unparsed tags. None if the row is damaged.
    fn split<'a>(&self, line: &'a [u8]) -> Option<Row<'a>> {
        let mut columns = line.splitn(COLUMNS_BEFORE_TAGS + 1, |byte| *byte == b',');
        let metric = columns.next()?;
        let stamp = text(columns.next()?).parse().ok()?;
        let value = text(columns.next()?).parse().ok()?;
        let mut tags = columns.next()?;
        if self.has_metadata {
            // Cut off the last column, which holds the metadata. If that contains a comma itself, a piece of it stays
            // behind the last tag. That is harmless, because tags are looked up by their column.
            let end_of_tags = tags.iter().rposition(|byte| *byte == b',')?;
            tags = &tags[..end_of_tags];
        }
        Some(Row { metric, stamp, value, tags })
    }

    /// Reads the columns with tags.
    fn tags(&self, tags: &[u8]) -> RowTags<'_> {
        RowTags { columns: &self.tags, values: values(tags) }
    }
}

/// The bytes as text. Empty if they are not UTF-8, which a script can put into its tags.
fn text(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_default()
}

/// The tags of a sample.
struct RowTags<'a> {
    columns: &'a [String],
    values: Vec<Vec<u8>>,
}

impl Tags for RowTags<'_> {
    /// The value in the column with this name. Empty if there is no such column.
    fn get(&self, name: &str) -> &str {
        let position = self.columns.iter().position(|column| column == name);
        let value = position.and_then(|index| self.values.get(index));
        value.map_or("", |bytes| text(bytes))
    }

    fn is_enabled(&self, name: &str) -> bool {
        self.columns.iter().any(|column| column == name)
    }

    /// Whether the sample has a tag with this value, either in a column of its own or among the script's tags.
    fn has(&self, name: &str, value: &str) -> bool {
        if self.is_enabled(name) {
            return self.get(name) == value;
        }
        // The script's tags share one column, as in `page=cart&kind=a`. Search it instead of splitting it, because a
        // value may contain `&` too. The added `&` at both ends lets the first and the last tag match like any other.
        let tags_of_script = format!("&{}&", self.get(CUSTOM_TAGS_COLUMN));
        if value.is_empty() {
            // A threshold on `orders{kind:}` applies to the samples without this tag.
            return !tags_of_script.contains(&format!("&{name}="));
        }
        tags_of_script.contains(&format!("&{name}={value}&"))
    }
}

#[cfg(test)]
mod tests {
    use protocol::Protocol;

    use super::*;
    use crate::metrics::Selection;
    use crate::steady_time::SECOND;
    use crate::steady_time::SteadyTime;

    /// The numbers after these rows.
    fn metrics_of(rows: &str, thresholds: &[&str]) -> Metrics {
        let selections = thresholds.iter().map(|name| Selection::parse(name));
        let mut metrics = Metrics::new(selections, Vec::new(), false);
        metrics
            .over_time
            .set_start(SteadyTime::after_1970(1_000_000_000 * SECOND));
        let mut reader = RowReader::default();
        let mut times = SampleTimes::new(0);
        // The pipe delivers the rows in pieces of any size.
        for piece in rows.as_bytes().chunks(7) {
            reader.read(piece, &mut metrics, &mut times);
        }
        metrics
    }

    fn sum_of(metrics: &Metrics, name: &str) -> Option<f64> {
        let mut totals = metrics.totals().iter();
        let metric = totals.find(|metric| metric.selection.name == name)?;
        Some(metric.distribution.sum)
    }

    #[test]
    fn samples_are_added_up_by_the_tags_that_thresholds_name() {
        let rows = "\
metric_name,timestamp,metric_value,check,group,name,extra_tags,metadata
orders,1000000000100000000,2.000000,,::shop,,kind=a&page=/?b=1&c=2,iter=1
orders,1000000000200000000,3.000000,,::shop,,page=/?b=1&c=2&kind=b,iter=2
orders,1000000000000000000,4.000000,,\"::a \"\"b\"\"\",,,
orders,10000000";
        let names = [
            "orders{kind:a}",
            "orders{page:/?b=1&c=2}",
            "orders{group:::a \"b\"}",
            "orders{kind:}",
        ];
        let metrics = metrics_of(rows, &names);
        assert_eq!(sum_of(&metrics, "orders"), Some(9.0));
        for (name, expected) in names.iter().zip([Some(2.0), Some(5.0), None, Some(4.0)]) {
            assert_eq!(sum_of(&metrics, name), expected, "{name}");
        }
    }

    #[test]
    fn quotes_protect_commas_quotes_and_line_breaks() {
        let row = first_row(b"a,\"b,\n\"\"c\"\"\",,\"\"\nnext\n").unwrap();
        assert_eq!(values(row), [&b"a"[..], b"b,\n\"c\"", b"", b""]);
        assert_eq!(first_row(b"a,\"b\n"), None);
    }

    #[test]
    fn any_row_is_read_or_left_out() {
        let header = b"metric_name,timestamp,metric_value,group,extra_tags,metadata\n";
        bolero::check!().for_each(|rows: &[u8]| {
            let mut metrics = Metrics::new([], Vec::new(), false);
            let mut times = SampleTimes::new(0);
            // The clock has been set, so that any time must also be placed.
            times.begin_batch(SteadyTime::after_1970(2 * SECOND), -SECOND);
            RowReader::default().read(&[&header[..], rows].concat(), &mut metrics, &mut times);
        });
    }

    #[test]
    fn no_value_of_k6s_own_metrics_keeps_later_rows_from_being_counted() {
        let names = "dropped_iterations vus vus_max iterations iteration_duration group_duration checks \
            http_req_duration http_req_blocked http_req_failed grpc_req_duration ws_connecting";
        for value in ["1e19", "-1e19", "1e308", "-1e308", "+Inf", "-Inf", "NaN"] {
            let mut rows = "metric_name,timestamp,metric_value,group\n".to_owned();
            // Values are added up within a second, and again when a long test joins its seconds into intervals.
            for second in [1_000_000_000, 1_000_000_000, 1_000_000_001, 1_000_001_000] {
                for name in names.split(' ') {
                    rows += &format!("{name},{},{value},\n", second * SECOND);
                }
            }
            rows += "orders,1000001000000000000,3,\n";
            let mut metrics = metrics_of(&rows, &[]);
            metrics.over_time.end();
            assert_eq!(sum_of(&metrics, "orders"), Some(3.0), "{value}");
        }
    }

    #[test]
    fn requests_and_checks_are_counted_in_their_second() {
        let rows = "\
metric_name,timestamp,metric_value,check,error,expected_response,group,method,name,status,extra_tags,metadata
vus,999999999000000000,0.000000,,,,,,,,,
http_req_duration,999999999500000000,9.000000,,,true,::setup,GET,/login,200,,
vus,1000000000000000000,5.000000,,,,,,,,,
http_req_duration,1000000000100000000,9.000000,,,true,,GET,/orders,200,,
http_req_failed,1000000000100000000,0.000000,,,true,,GET,/orders,200,,
http_req_duration,1000000001100000000,7.000000,,,false,,GET,/orders,503,,
http_req_failed,1000000001100000000,1.000000,,,false,,GET,/orders,503,,
checks,1000000001100000000,0.000000,is 200,,,,,,,,
checks,1000000001200000000,1.000000,is 200,,,,,,,,
http_req_duration,1000000001300000000,0.000000,,read tcp 10.0.0.1:40312->10.0.0.2:80: reset,false,,GET,/orders,0,,
http_req_failed,1000000001300000000,1.000000,,read tcp 10.0.0.1:40312->10.0.0.2:80: reset,false,,GET,/orders,0,,
grpc_req_duration,1000000001400000000,3.000000,,,,,,/shop.Orders/Add,0,,
grpc_req_duration,1000000001500000000,3.000000,,,,,,/shop.Orders/Add,14,,
ws_connecting,1000000001600000000,3.000000,,,,,,/chat,101,,
ws_connecting,1000000001600000000,3.000000,,,,,,/chat,503,,
ws_connecting,1000000001600000000,3.000000,,,,,,/chat,,,
iterations,1000000003000000000,1.000000,,,,,,,,,
";
        let mut metrics = metrics_of(rows, &[]);
        metrics.over_time.end();
        assert_eq!(metrics.request_counts(), (9, 5));
        let tree = metrics.groups.tree();
        assert_eq!(tree["checks"]["is 200"]["fails"], 1);
        // The script does not know this group.
        assert!(tree["groups"]["setup"].is_null());

        let live = metrics.take_requests_and_timeline();
        let seconds: Vec<_> = live
            .timeline
            .intervals
            .iter()
            .map(|it| (it.requests, it.vus))
            .collect();
        assert_eq!(seconds, [(1, 5), (7, 5), (0, 0), (0, 5)]);
        let reasons: Vec<_> = live.failures.keys().map(protocol::Failure::text).collect();
        assert_eq!(
            reasons,
            [
                "/shop.Orders/Add: status 14",
                "GET /orders: read tcp reset",
                "GET /orders: status 503",
                "WS /chat: did not connect",
                "WS /chat: status 503",
            ]
        );
        assert_eq!(live.first_failures[&"GET /orders: status 503".to_owned().into()], 1.1);
        let attempts =
            [Protocol::WebSocket, Protocol::Grpc].map(|protocol| live.protocols.get(protocol));
        assert_eq!(attempts.map(|attempts| (attempts.failed, attempts.requests)), [(2, 3), (1, 2)]);
    }
}
