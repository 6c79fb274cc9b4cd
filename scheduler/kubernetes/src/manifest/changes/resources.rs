//! The pods' CPU and memory: what the user sets with `--requests` and `--limits`, and the defaults for a script.

use serde_json::{Value, json};

use crate::{JobOptions, Resource, parse_quantity};

/// The resources of the pods that run a script.
pub fn for_script(options: &JobOptions) -> Value {
    // Set all four values, because many clusters reject pods without them. The requests are small, so that several
    // runners fit on a small node.
    let mut resources = json!({
        "requests": {"cpu": "100m", "memory": "128Mi"},
        "limits": {"cpu": "2", "memory": "2Gi"},
    });
    change_resources(&mut resources, options);
    resources
}

/// Applies the user's options to a container's resources.
pub fn change_resources(resources: &mut Value, options: &JobOptions) {
    set_amounts(resources, "requests", &options.requests);
    set_amounts(resources, "limits", &options.limits);

    // Kubernetes rejects a request above its limit. So if the user set only the limit, lower such a request to it.
    for limit in &options.limits {
        let user_sets_request = has_resource(&options.requests, &limit.name);
        if !user_sets_request && is_request_above_limit(resources, &limit.name) {
            resources["requests"][&limit.name] = json!(limit.amount);
        }
    }
    // If the user set only the request, and it is above the limit, raise the limit to it.
    for request in &options.requests {
        let user_sets_limit = has_resource(&options.limits, &request.name);
        if !user_sets_limit && is_request_above_limit(resources, &request.name) {
            resources["limits"][&request.name] = json!(request.amount);
        }
    }
}

/// Sets or removes the amounts that the user specified. `field`: `requests` or `limits`.
fn set_amounts(resources: &mut Value, field: &str, changes: &[Resource]) {
    for change in changes {
        let amounts = &mut resources[field];
        if let Some(amount) = &change.amount {
            amounts[&change.name] = json!(amount);
        } else if let Some(existing_amounts) = amounts.as_object_mut() {
            // A change has no amount if the user wrote `none`, as in `cpu=none`.
            existing_amounts.remove(&change.name);
        }
    }
}

fn has_resource(resources: &[Resource], name: &str) -> bool {
    resources.iter().any(|resource| resource.name == name)
}

fn is_request_above_limit(resources: &Value, name: &str) -> bool {
    let request = parse_amount(&resources["requests"][name]);
    let limit = parse_amount(&resources["limits"][name]);
    match (request, limit) {
        (Some(request), Some(limit)) => request > limit,
        _ => false,
    }
}

/// Reads an amount in a manifest: a number such as `2`, or a text such as `500m`.
fn parse_amount(amount: &Value) -> Option<f64> {
    match amount {
        Value::Number(number) => number.as_f64(),
        Value::String(text) => parse_quantity(text),
        _ => None,
    }
}

/// A container's limits in the format of `--limits`: `cpu=2,memory=2Gi`.
pub fn limits_text(container: &Value) -> String {
    let Some(limits) = container["resources"]["limits"].as_object() else {
        return String::new();
    };
    let texts: Vec<_> = limits
        .iter()
        .map(|(name, amount)| match amount.as_str() {
            Some(text) => format!("{name}={text}"),
            // YAML reads `cpu: 2` as a number.
            None => format!("{name}={amount}"),
        })
        .collect();
    texts.join(",")
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Options {
        #[command(flatten)]
        job: JobOptions,
    }

    /// The resources of a script's pods with these options.
    fn resources(options: &str) -> Value {
        let command = format!("tminus a.js {options}");
        for_script(&Options::parse_from(command.split_whitespace()).job)
    }

    #[test]
    fn the_user_decides_and_the_rest_fits() {
        for (options, requests, limits) in [
            ("", ["100m", "128Mi"], ["2", "2Gi"]),
            ("--limits memory=8Gi", ["100m", "128Mi"], ["2", "8Gi"]),
            ("--limits=cpu=50m,memory=64Mi", ["50m", "64Mi"], ["50m", "64Mi"]),
            ("--requests cpu=4", ["4", "128Mi"], ["4", "2Gi"]),
            // The API server reports what is wrong with this.
            ("--requests=cpu=4 --limits=cpu=3", ["4", "128Mi"], ["3", "2Gi"]),
        ] {
            let expected = json!({
                "requests": {"cpu": requests[0], "memory": requests[1]},
                "limits": {"cpu": limits[0], "memory": limits[1]},
            });
            assert_eq!(resources(options), expected, "{options}");
        }
        let without_limits = resources("--limits cpu=none,memory=none");
        assert_eq!(without_limits["limits"], json!({}));
        let more = resources("--requests ephemeral-storage=1Gi");
        assert_eq!(more["requests"]["ephemeral-storage"], "1Gi");
    }
}
