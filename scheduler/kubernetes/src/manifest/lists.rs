//! Reads and changes lists in a manifest's JSON. Such a list may be missing or null. In YAML, a list is null if all
//! lines below its name are comments.

use serde_json::{Value, json};

/// The items of a list. Empty if the list is missing.
pub fn items(list: &Value) -> &[Value] {
    match list.as_array() {
        Some(items) => items,
        None => &[],
    }
}

/// The items of the list `object[field]`. Takes the parent object, because mutable indexing would add a missing field.
pub fn items_mut<'a>(object: &'a mut Value, field: &str) -> &'a mut [Value] {
    match object.get_mut(field).and_then(Value::as_array_mut) {
        Some(items) => items,
        None => &mut [],
    }
}

/// Removes the `unwanted` items from the list `object[field]`. Returns how many it removed.
pub fn remove_items(object: &mut Value, field: &str, unwanted: impl Fn(&Value) -> bool) -> usize {
    match object.get_mut(field).and_then(Value::as_array_mut) {
        Some(items) => items.extract_if(.., |item| unwanted(item)).count(),
        None => 0,
    }
}

/// Adds an item at the end.
pub fn append(list: &mut Value, item: Value) {
    let end = items(list).len();
    insert(list, end, [item]);
}

/// Adds items before the one at this position.
pub fn insert(list: &mut Value, position: usize, new_items: impl IntoIterator<Item = Value>) {
    if list.is_null() {
        *list = json!([]);
    }
    if let Some(items) = list.as_array_mut() {
        // Replacing an empty range inserts the items without removing any.
        items.splice(position..position, new_items);
    }
}
