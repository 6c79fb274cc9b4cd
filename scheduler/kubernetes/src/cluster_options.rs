//! The options that name the clusters of a load test, and how many runners each of them has.

use std::str::FromStr;

use clap::Args;
use model::{Error, check};

/// The clusters in which a load test runs, mostly only one. Each has a Job of its own.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Cluster")]
pub struct ClustersOptions {
    /// The Job's namespace [default: from the kubeconfig; if that names none, `default`, also in a pod]
    #[arg(value_name = "NAME", short, long)]
    pub namespace: Option<String>,
    /// The kubeconfig context [default: the current one]. Repeat it to run one load test across several clusters
    #[arg(value_name = "NAME", long = "context")]
    contexts: Vec<String>,
}

/// The cluster and the namespace of a Job.
#[derive(Debug, Clone, Default)]
pub struct ClusterOptions {
    pub namespace: Option<String>,
    /// The kubeconfig context. `None` means the current one.
    pub context: Option<String>,
    /// What messages call the cluster: the context's name. `None` if there is only one cluster.
    pub name: Option<String>,
}

impl ClustersOptions {
    /// These options for another command, each with a space before it.
    pub fn options_to_find(&self) -> String {
        let mut options = String::new();
        if let Some(namespace) = &self.namespace {
            options += &format!(" -n {namespace}");
        }
        for context in &self.contexts {
            options += &format!(" --context {context}");
        }
        options
    }

    /// The options of each cluster, sorted by context. Fails if the user named a context twice.
    pub fn each(&self) -> Result<Vec<ClusterOptions>, Error> {
        if self.contexts.is_empty() {
            let namespace = self.namespace.clone();
            let current_cluster = ClusterOptions { namespace, context: None, name: None };
            return Ok(vec![current_cluster]);
        }
        let mut contexts = self.contexts.clone();
        contexts.sort();
        // After sorting, duplicates are next to each other.
        for [one, next] in contexts.array_windows() {
            check(one != next, format!("--context names {one} twice"))?;
        }
        let has_several_clusters = contexts.len() > 1;
        let clusters = contexts.into_iter().map(|context| ClusterOptions {
            namespace: self.namespace.clone(),
            name: if has_several_clusters { Some(context.clone()) } else { None },
            context: Some(context),
        });
        Ok(clusters.collect())
    }
}

/// Where to find one of the Jobs of a load test.
#[derive(Debug, Clone)]
pub struct JobAddress {
    /// The Job's name.
    pub name: String,
    pub cluster: ClusterOptions,
}

/// The value of `--runners`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunnerCounts {
    /// The same number for each script in each cluster.
    Same(usize),
    /// A number for each script, as in `search=2,checkout=6`, or for each context, as in `eu=6,us=2`.
    ByName(Vec<(String, usize)>),
}

impl RunnerCounts {
    /// The numbers of runners as a table, with a row for each script and a column for each cluster. Fails if the names
    /// in `--runners` match neither the scripts nor the contexts.
    pub fn by_script(
        &self,
        scripts: &[&str],
        clusters: &[ClusterOptions],
    ) -> Result<Vec<Vec<usize>>, Error> {
        let counts = match self {
            Self::Same(runners) => {
                let row = vec![*runners; clusters.len()];
                return Ok(vec![row; scripts.len()]);
            }
            Self::ByName(counts) => counts,
        };
        // The names are either scripts or contexts. If they match both, they count as scripts.
        if let Some(count_per_script) = look_up_counts(counts, scripts) {
            let rows = count_per_script
                .into_iter()
                .map(|count| vec![count; clusters.len()]);
            return Ok(rows.collect());
        }
        let contexts: Vec<_> = clusters
            .iter()
            .map(|cluster| cluster.context.as_deref().unwrap_or_default())
            .collect();
        if let Some(count_per_cluster) = look_up_counts(counts, &contexts) {
            // Each script gets the same row.
            return Ok(vec![count_per_cluster; scripts.len()]);
        }
        let mistake = if scripts.len() > 1 {
            format!(
                "--runners must have one number, or one for each script: {}",
                scripts.join(", ")
            )
        } else {
            "--runners and --context must name the same clusters, each once".to_owned()
        };
        Err(Error::Usage(mistake))
    }
}

/// Looks up the count for each of `names`. `None` unless `counts` contains exactly these names.
fn look_up_counts(counts: &[(String, usize)], names: &[&str]) -> Option<Vec<usize>> {
    if counts.len() != names.len() {
        return None;
    }
    names
        .iter()
        .map(|wanted_name| {
            let (_name, count) = counts.iter().find(|(name, _count)| name == wanted_name)?;
            Some(*count)
        })
        .collect()
}

/// The error message if the value of `--runners` cannot be parsed.
const WRONG_COUNTS: &str =
    "use a positive number, or one for each script or --context, as in search=2,checkout=6";

impl FromStr for RunnerCounts {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if !text.contains('=') {
            return Ok(Self::Same(parse_count(text)?));
        }
        let mut counts = Vec::new();
        for part in text.split(',') {
            // Split at the last `=`, because a context's name may contain one too.
            let (name, count) = part.rsplit_once('=').ok_or(WRONG_COUNTS)?;
            counts.push((name.to_owned(), parse_count(count)?));
        }
        Ok(Self::ByName(counts))
    }
}

fn parse_count(text: &str) -> Result<usize, &'static str> {
    // Parse as `u32`, so that the sum of all counts cannot overflow a `usize`.
    match text.parse::<u32>() {
        Ok(count) if count > 0 => Ok(count as usize),
        _ => Err(WRONG_COUNTS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(contexts: &[&str]) -> ClustersOptions {
        let contexts = contexts.iter().map(|name| (*name).to_owned()).collect();
        ClustersOptions { namespace: None, contexts }
    }

    #[test]
    fn a_cluster_has_a_name_only_beside_others() {
        for (contexts, names) in [
            (vec![], vec![None]),
            (vec!["us"], vec![None]),
            (vec!["us", "eu"], vec![Some("eu"), Some("us")]),
        ] {
            let clusters = options(&contexts).each().unwrap();
            let names_of_clusters: Vec<_> = clusters.iter().map(|it| it.name.as_deref()).collect();
            assert_eq!(names_of_clusters, names);
        }
        assert!(options(&["eu", "eu"]).each().is_err());
    }

    #[test]
    fn each_cluster_or_script_has_as_many_runners_as_the_user_says() {
        let one = options(&[]).each().unwrap();
        let two = options(&["eu", "us"]).each().unwrap();
        let (pay, both) = (vec!["pay"], vec!["pay", "search"]);
        for (text, scripts, clusters, counts) in [
            ("6", &pay, &two, Some(vec![vec![6, 6]])),
            ("us=2,eu=6", &pay, &two, Some(vec![vec![6, 2]])),
            ("eu=6", &pay, &two, None),
            ("eu=6,us=2,asia=1", &pay, &two, None),
            ("eu=6,asia=1", &pay, &two, None),
            ("eu=6,eu=6", &pay, &two, None),
            ("pay=6", &pay, &one, Some(vec![vec![6]])),
            ("6", &both, &one, Some(vec![vec![6], vec![6]])),
            ("search=2,pay=6", &both, &one, Some(vec![vec![6], vec![2]])),
            ("search=2,pay=6", &both, &two, Some(vec![vec![6, 6], vec![2, 2]])),
            ("us=2,eu=6", &both, &two, Some(vec![vec![6, 2], vec![6, 2]])),
            ("search=2", &both, &one, None),
        ] {
            let read: RunnerCounts = text.parse().unwrap();
            assert_eq!(read.by_script(scripts, clusters).ok(), counts, "{text} {scripts:?}");
        }
        for wrong in ["", "0", "-1", "six", "eu=0", "eu=1,", "eu=1,2"] {
            assert!(wrong.parse::<RunnerCounts>().is_err(), "{wrong}");
        }
    }
}
