//! Prepares an object in the cluster so that an apply removes fields that are no longer in the manifest.
//!
//! In `managedFields`, the API server records the owner of each field: the field manager that set it. A server-side
//! apply removes only fields that its own manager owns. Fields from a client-side `kubectl apply` have another owner.
//! So this module first transfers them to [`OWNER`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::response::reason;
use kube::{Api, ResourceExt};
use protocol::store::retry::retry_while_busy;
use serde_json::{Value, json};

/// The owner of all fields from the user's manifest. `kubectl apply --server-side` uses the same name, so that people
/// can use both programs in turn.
pub const OWNER: &str = "kubectl";
/// The annotation in which `kubectl apply` keeps the object from the manifest. At the next apply, `kubectl` compares it
/// with the new manifest, and removes the fields that are missing there.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Transfers the fields of the cluster's object to [`OWNER`]. Call this before applying `new_object`. If the cluster's
/// object has the annotation [`LAST_APPLIED`], this adds it to `new_object`. Does nothing if there is no object yet.
pub async fn take_over_fields(
    objects: &Api<DynamicObject>,
    new_object: &mut DynamicObject,
) -> kube::Result<()> {
    let name = new_object.name_any();
    let options = PatchParams::default();
    loop {
        let existing = match retry_while_busy(|| objects.get_opt(&name)).await {
            Ok(Some(existing)) => existing,
            Ok(None) => return Ok(()),
            // A user who cannot read the object may still be allowed to change it.
            Err(kube::Error::Api(status)) if status.reason == reason::FORBIDDEN => return Ok(()),
            Err(error) => return Err(error),
        };
        // This annotation shows that the user also runs a client-side `kubectl apply`, which needs it to be up to date.
        if existing.annotations().contains_key(LAST_APPLIED) {
            add_last_applied(new_object);
        }
        let Some(owners) = with_common_owner(existing.managed_fields()) else {
            // There are no fields to transfer.
            return Ok(());
        };
        // With the version in the patch, the API server reports a conflict if the object changed after it was read.
        let version = existing.resource_version();
        let change = json!({"metadata": {"managedFields": owners, "resourceVersion": version}});
        let patch = Patch::Merge(change);
        match retry_while_busy(|| objects.patch(&name, &options, &patch)).await {
            Ok(_) => return Ok(()),
            // Read the changed object, and try again.
            Err(kube::Error::Api(status)) if status.reason == reason::CONFLICT => {}
            Err(error) => return Err(error),
        }
    }
}

/// Writes the object into its own annotation, for the next `kubectl apply`.
fn add_last_applied(object: &mut DynamicObject) {
    // The annotation must not contain an older version of itself.
    object.annotations_mut().remove(LAST_APPLIED);
    let json = json!(object).to_string();
    object
        .annotations_mut()
        .insert(LAST_APPLIED.to_owned(), json);
}

/// Gives all fields from earlier applies to [`OWNER`], and returns the new list of owners. `None` if nothing changes.
fn with_common_owner(entries: &[ManagedFieldsEntry]) -> Option<Vec<ManagedFieldsEntry>> {
    let mut owners: Vec<ManagedFieldsEntry> = Vec::new();
    let mut is_changed = false;
    for entry in entries {
        let mut entry = entry.clone();
        if is_client_side_apply(&entry) {
            entry.manager = Some(OWNER.to_owned());
            entry.operation = Some("Apply".to_owned());
            is_changed = true;
        }
        // Each owner can have only one entry, so merge the entries that now have the same owner.
        let entry_of_same_owner = owners.iter_mut().find(|owner| is_same_owner(owner, &entry));
        match entry_of_same_owner {
            Some(owner) => add_fields(owner, entry.fields_v1),
            None => owners.push(entry),
        }
    }
    if is_changed { Some(owners) } else { None }
}

fn is_same_owner(one: &ManagedFieldsEntry, other: &ManagedFieldsEntry) -> bool {
    one.manager == other.manager
        && one.operation == other.operation
        && one.api_version == other.api_version
        && one.subresource == other.subresource
}

/// Whether the fields come from a client-side `kubectl apply`.
fn is_client_side_apply(entry: &ManagedFieldsEntry) -> bool {
    // The fields of a subresource such as `status` come from a controller.
    let subresource = entry.subresource.as_deref().unwrap_or_default();
    if !subresource.is_empty() || entry.operation.as_deref() == Some("Apply") {
        return false;
    }
    // The API server records a client-side `kubectl apply` as an ordinary update. It is the only update that sets the
    // annotation `LAST_APPLIED`.
    let Some(FieldsV1(fields)) = &entry.fields_v1 else {
        return false;
    };
    // In `managedFields`, each field name has the prefix `f:`.
    let annotation = &fields["f:metadata"]["f:annotations"][format!("f:{LAST_APPLIED}")];
    !annotation.is_null()
}

fn add_fields(owner: &mut ManagedFieldsEntry, new_fields: Option<FieldsV1>) {
    let Some(FieldsV1(new_fields)) = new_fields else {
        return;
    };
    match &mut owner.fields_v1 {
        Some(FieldsV1(fields)) => merge(fields, new_fields),
        None => owner.fields_v1 = Some(FieldsV1(new_fields)),
    }
}

/// Adds a tree of fields, such as `{"f:data": {"f:URL": {}}}`, to another tree. The leaves are always `{}`.
fn merge(fields: &mut Value, new_fields: Value) {
    if let Value::Object(children) = new_fields {
        for (name, inner_fields) in children {
            // Indexing inserts a missing field as null. A new leaf stays null, which the API server treats like `{}`.
            merge(&mut fields[name], inner_fields);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An owner of fields in the data of a ConfigMap.
    fn entry(manager: &str, operation: &str, data: &[&str]) -> Value {
        let mut fields = json!({"f:data": {}});
        for key in data {
            fields["f:data"][format!("f:{key}")] = json!({});
        }
        if manager == "kubectl-client-side-apply" {
            fields["f:metadata"]["f:annotations"][format!("f:{LAST_APPLIED}")] = json!({});
        }
        json!({"manager": manager, "operation": operation, "apiVersion": "v1", "fieldsV1": fields})
    }

    #[test]
    fn what_was_applied_before_gets_one_owner() {
        let of_kubectl = || entry("kubectl-client-side-apply", "Update", &["A", "B"]);
        let of_today = || entry("kubectl", "Apply", &["D"]);
        let of_others = || entry("kubectl-edit", "Update", &["E"]);
        for (entries, expected) in [
            (vec![], None),
            (vec![of_today(), of_others()], None),
            (vec![of_kubectl(), of_others()], Some(vec!["A", "B"])),
            (vec![of_kubectl(), of_today(), of_others()], Some(vec!["A", "B", "D"])),
        ] {
            let entries: Vec<ManagedFieldsEntry> = serde_json::from_value(json!(entries)).unwrap();
            let owners = json!(with_common_owner(&entries));
            let Some(expected) = expected else {
                assert!(owners.is_null(), "{owners}");
                continue;
            };
            assert_eq!(owners[0]["manager"], OWNER);
            assert_eq!(owners[0]["operation"], "Apply");
            let data = owners[0]["fieldsV1"]["f:data"].as_object();
            let mut fields = Vec::new();
            for name in data.unwrap().keys() {
                fields.push(name.trim_start_matches("f:"));
            }
            assert_eq!(fields, expected);
            assert_eq!(owners[1], of_others());
        }
    }
}
