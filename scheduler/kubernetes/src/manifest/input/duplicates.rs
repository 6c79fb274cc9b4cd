//! Removes duplicates from a manifest's lists, such as a variable that a container sets twice.
//!
//! `kubectl apply` accepts them, but this program's server-side apply rejects them.

use serde_json::Value;

use crate::manifest::lists::{insert, items};

/// A list in which no two items may have the same key.
struct KeyedList {
    /// The field that contains the list.
    field: &'static str,
    /// The fields of an item that identify it. The first one is required.
    key: &'static [&'static str],
}

const KEYED_LISTS: [KeyedList; 5] = [
    KeyedList { field: "env", key: &["name"] },
    KeyedList { field: "hostAliases", key: &["ip"] },
    KeyedList { field: "imagePullSecrets", key: &["name"] },
    // The ports of a container.
    KeyedList { field: "ports", key: &["containerPort", "protocol"] },
    // The ports of a Service.
    KeyedList { field: "ports", key: &["port", "protocol"] },
];

/// Keeps one item per key, in an object and everything inside it. The values of the last item win.
pub fn remove_duplicates(object: &mut Value) {
    if let Some(items) = object.as_array_mut() {
        items.iter_mut().for_each(remove_duplicates);
    }
    let Some(fields) = object.as_object_mut() else {
        return;
    };
    for (field, value) in fields {
        for list in KEYED_LISTS {
            if list.field == field
                && let Some(items) = value.as_array_mut()
            {
                // Do this first, while the items that will be removed still exist.
                if list.field == "hostAliases" {
                    join_host_names(items);
                }
                keep_last_of_each_key(items, list.key);
            }
        }
        remove_duplicates(value);
    }
}

/// Copies all host names of an IP address into its last item, so that none is lost when the earlier items are removed.
fn join_host_names(host_aliases: &mut [Value]) {
    for position in 1..host_aliases.len() {
        let (earlier_items, later_items) = host_aliases.split_at_mut(position);
        let item = &mut later_items[0];
        // The nearest earlier item already contains the names of those before it.
        let same_address = earlier_items
            .iter()
            .rfind(|earlier| earlier["ip"] == item["ip"]);
        if let Some(earlier) = same_address
            && item["ip"].is_string()
        {
            let earlier_names = items(&earlier["hostnames"]).to_vec();
            let at_front = 0;
            insert(&mut item["hostnames"], at_front, earlier_names);
        }
    }
}

fn keep_last_of_each_key(items: &mut Vec<Value>, key: &[&str]) {
    let mut position = 0;
    while position < items.len() {
        let key_of_item = key_of(&items[position], key);
        let mut later_items = items[position + 1..].iter();
        let has_same_key = |later: &Value| key_of(later, key) == key_of_item;
        let is_repeated_later = key_of_item.is_some() && later_items.any(has_same_key);
        if is_repeated_later {
            items.remove(position);
        } else {
            position += 1;
        }
    }
}

/// An item's key. `None` if the item lacks it: a Service's port has no `containerPort`, for example.
fn key_of(item: &Value, key: &[&str]) -> Option<Vec<Value>> {
    let required_field = key[0];
    if item[required_field].is_null() {
        return None;
    }
    let values = key.iter().map(|field| match &item[*field] {
        // Kubernetes uses TCP if the manifest names no protocol.
        Value::Null if *field == "protocol" => Value::from("TCP"),
        value => value.clone(),
    });
    Some(values.collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_last_of_several_items_with_one_key_stays() {
        let mut pod = json!({"containers": [{
            "env": [{"name": "A", "value": "1"}, {"name": "B"}, {"name": "A", "value": "2"}],
            "ports": [{"containerPort": 80}, {"containerPort": 80, "protocol": "TCP"}, {"containerPort": 80, "protocol": "UDP"}],
            "args": ["a", "a"],
        }], "hostAliases": [
            {"ip": "1.1.1.1", "hostnames": ["a"]}, {"ip": "2.2.2.2", "hostnames": ["b"]},
            {"ip": "1.1.1.1", "hostnames": ["c"]}, {"ip": "1.1.1.1", "hostnames": ["d"]},
        ]});
        remove_duplicates(&mut pod);
        let expected = json!({"containers": [{
            "env": [{"name": "B"}, {"name": "A", "value": "2"}],
            "ports": [{"containerPort": 80, "protocol": "TCP"}, {"containerPort": 80, "protocol": "UDP"}],
            "args": ["a", "a"],
        }], "hostAliases": [
            {"ip": "2.2.2.2", "hostnames": ["b"]}, {"ip": "1.1.1.1", "hostnames": ["a", "c", "d"]},
        ]});
        assert_eq!(pod, expected);
    }
}
