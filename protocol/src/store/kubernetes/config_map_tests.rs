//! Publishes messages to an API server that has one ConfigMap in memory.

use std::sync::{Arc, Mutex};

use http::{Method, Request, Response};
use kube::Client;
use kube::client::Body;

use super::{Entries, Store};

async fn respond(request: Request<Body>, map: Arc<Mutex<Vec<u8>>>) -> Result<Response<Body>, !> {
    let is_write = request.method() == Method::PUT;
    let body = request.into_body().collect_bytes().await.unwrap();
    let mut stored = map.lock().unwrap();
    if is_write {
        *stored = body.to_vec();
    }
    Ok(Response::new(Body::from(stored.clone())))
}

#[tokio::test(start_paused = true)]
async fn a_write_is_retried_unless_kubernetes_itself_forbids_it() {
    let of_kubernetes = r#"{"status": "Failure", "reason": "Forbidden", "code": 403}"#;
    for (refusal, is_retried) in [("<html>403 Forbidden</html>", true), (of_kubernetes, false)] {
        let mut unsent_refusal = Some(refusal);
        let api_server = tower::service_fn(move |request: Request<Body>| {
            let (status, body) = match unsent_refusal.take_if(|_| request.method() == Method::PUT) {
                Some(refusal) => (403, refusal),
                None => (200, r#"{"metadata": {"name": "tminus-run"}}"#),
            };
            async move {
                Response::builder()
                    .status(status)
                    .body(Body::from(Vec::from(body)))
            }
        });
        let store = Store::new(Client::new(api_server, "default"), "run", None);
        assert_eq!(store.set_once("main", "plan").await.is_ok(), is_retried, "{refusal}");
    }
}

#[tokio::test]
async fn the_first_message_under_a_key_stays() {
    let map = Arc::new(Mutex::new(br#"{"metadata": {"name": "tminus-run"}}"#.to_vec()));
    let api_server = tower::service_fn(move |request| respond(request, map.clone()));
    let store = Store::new(Client::new(api_server, "default"), "run", None);
    for (key, value) in [("main", "first"), ("main", "second"), ("abort", "why")] {
        let entries = store.set_once(key, value).await.unwrap();
        assert_eq!(entries["main"], "first");
    }
    let expected = [("main", "first"), ("abort", "why")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(store.entries().await.unwrap(), Entries::from(expected));
}
