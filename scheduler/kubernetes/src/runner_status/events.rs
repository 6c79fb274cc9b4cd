//! Finds the events of a Job or a pod.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Event;
use kube::ResourceExt;

/// The events of the namespace.
pub struct Events<'a> {
    all: &'a [Arc<Event>],
    /// The events on each object, by the object's UID. Its name would be ambiguous: an object of another kind can have
    /// the same name, and so can the previous run's Job, whose events are kept for an hour.
    ///
    /// Built only when an event is needed, because there may be thousands.
    by_uid: OnceCell<HashMap<&'a str, Vec<&'a Event>>>,
}

impl<'a> Events<'a> {
    pub fn new(all: &'a [Arc<Event>]) -> Self {
        Self { all, by_uid: OnceCell::new() }
    }

    pub fn last_on(&self, object: &impl ResourceExt) -> Option<&'a Event> {
        self.on(object).last().copied()
    }

    /// The message of the last event on this object that contains `text`.
    pub fn last_message_with(&self, object: &impl ResourceExt, text: &str) -> Option<&'a str> {
        let events = self.on(object).iter().copied();
        events
            .filter_map(|event| event.message.as_deref())
            .rfind(|message| message.contains(text))
    }

    /// The oldest one comes first.
    fn on(&self, object: &impl ResourceExt) -> &[&'a Event] {
        let by_uid = self.by_uid.get_or_init(|| self.sort_by_uid());
        let events = object.uid().and_then(|uid| by_uid.get(uid.as_str()));
        events.map_or_default(Vec::as_slice)
    }

    fn sort_by_uid(&self) -> HashMap<&'a str, Vec<&'a Event>> {
        let mut by_uid: HashMap<&str, Vec<&Event>> = HashMap::new();
        for event in self.all {
            if let Some(uid) = event.involved_object.uid.as_deref() {
                by_uid.entry(uid).or_default().push(event);
            }
        }
        for events in by_uid.values_mut() {
            // Times are in whole seconds. Within one second, a warning probably came last.
            events.sort_by_key(|event| (event.last_timestamp.clone(), is_warning(event)));
        }
        by_uid
    }
}

pub fn is_warning(event: &Event) -> bool {
    event.type_.as_deref() == Some("Warning")
}
