//! An API server on loopback that knows as much as `tminus run` needs to create a Job. It refuses all later
//! requests, which ends the run.

use std::collections::HashSet;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::NamedTempFile;

/// What goes wrong with a request. It goes well when the scheduler repeats it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    None,
    /// The server refuses the request with this code.
    Refused(u16),
    /// The server does what the request asks for, and closes the connection without an answer.
    Unanswered,
    /// Requests come through an uplink of 700 kbit/s.
    SlowUplink,
}

pub struct ApiServer {
    /// A kubeconfig whose only cluster is this server.
    pub kubeconfig: NamedTempFile,
    objects: Arc<Mutex<Objects>>,
}

/// The architectures of a cluster's nodes, such as `arm64`. None if nobody may list the nodes.
pub type Nodes = Option<&'static [&'static str]>;

#[derive(Default)]
struct Objects {
    nodes: Nodes,
    job: Option<Value>,
    config_maps: Vec<Value>,
    secrets: Vec<Value>,
    forbids_secrets: bool,
    /// The limit of a quota.
    max_secrets: Option<usize>,
    forbids_secret_volumes: bool,
    /// The methods and paths of all requests so far, and whether they were dry runs.
    requests: HashSet<(String, String, bool)>,
}

struct Request {
    method: String,
    path: String,
    /// What stands behind the `?`.
    query: String,
    body: Value,
}

impl Request {
    fn is_dry_run(&self) -> bool {
        self.query.contains("dryRun=All")
    }
}

struct Answer {
    code: u16,
    body: Value,
}

impl ApiServer {
    /// # Panics
    /// If this machine has no room, or no port.
    pub fn start(trouble: Trouble, nodes: Nodes) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let objects = Arc::new(Mutex::new(Objects { nodes, ..Objects::default() }));
        let objects_of_server = objects.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let objects = objects_of_server.clone();
                thread::spawn(move || serve(client, trouble, &objects));
            }
        });

        let mut kubeconfig = NamedTempFile::new().unwrap();
        let config = json!({
            "kind": "Config", "apiVersion": "v1", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": format!("http://{address}")}}],
            "users": [{"name": "test", "user": {}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        });
        write!(kubeconfig, "{config}").unwrap();
        Self { kubeconfig, objects }
    }

    /// The ConfigMaps in the order in which they were created.
    pub fn config_maps(&self) -> Vec<Value> {
        lock(&self.objects).config_maps.clone()
    }

    /// The Secrets in the order in which they were created.
    pub fn secrets(&self) -> Vec<Value> {
        lock(&self.objects).secrets.clone()
    }

    pub fn forbid_secrets(&self) {
        lock(&self.objects).forbids_secrets = true;
    }

    pub fn add_quota(&self, max_secrets: usize) {
        lock(&self.objects).max_secrets = Some(max_secrets);
    }

    /// Adds a policy against Jobs whose pods mount a Secret.
    pub fn forbid_secret_volumes(&self) {
        lock(&self.objects).forbids_secret_volumes = true;
    }

    /// Adds the Job of an earlier run of a script, which is not over.
    pub fn add_old_job(&self, name: &str) {
        let pod = json!({"metadata": {"labels": {"tminus/runner": "true"}}});
        let spec = json!({"suspend": true, "template": pod});
        lock(&self.objects).job =
            Some(json!({"metadata": {"name": name, "uid": "old"}, "spec": spec}));
    }

    /// The Job, if one was created.
    pub fn job(&self) -> Option<Value> {
        lock(&self.objects).job.clone()
    }
}

fn lock(objects: &Mutex<Objects>) -> MutexGuard<'_, Objects> {
    objects.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Answers all requests of a connection.
fn serve(client: TcpStream, trouble: Trouble, objects: &Mutex<Objects>) -> io::Result<()> {
    let is_slow = trouble == Trouble::SlowUplink;
    let mut reader = BufReader::new(Uplink { client: client.try_clone()?, is_slow });
    let mut writer = client;
    while let Some(request) = read_request(&mut reader)? {
        let mut objects = lock(objects);
        let is_new = objects.requests.insert((
            request.method.clone(),
            request.path.clone(),
            request.is_dry_run(),
        ));
        let trouble = if is_new { trouble } else { Trouble::None };
        let Answer { code, body } = match trouble {
            Trouble::None | Trouble::SlowUplink => answer(&request, &mut objects),
            Trouble::Refused(code) => refusal(code),
            Trouble::Unanswered => {
                answer(&request, &mut objects);
                return Ok(());
            }
        };
        let body = body.to_string();
        write!(
            writer,
            "HTTP/1.1 {code} Answer\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )?;
    }
    Ok(())
}

/// Brings what a client sends.
struct Uplink {
    client: TcpStream,
    is_slow: bool,
}

impl Read for Uplink {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.client.read(buffer)?;
        if self.is_slow {
            thread::sleep(Duration::from_secs(1).mul_f64(length as f64 * 8.0 / 700_000.0));
        }
        Ok(length)
    }
}

/// Reads the next request. None if the client has closed the connection.
fn read_request(reader: &mut impl BufRead) -> io::Result<Option<Request>> {
    let mut first_line = String::new();
    if reader.read_line(&mut first_line)? == 0 {
        return Ok(None);
    }

    let mut body_length = 0;
    loop {
        let mut header = String::new();
        reader.read_line(&mut header)?;
        let header = header.trim().to_ascii_lowercase();
        if header.is_empty() {
            break;
        }
        if let Some(value) = header.strip_prefix("content-length:") {
            body_length = value.trim().parse().map_err(io::Error::other)?;
        }
    }
    let mut body = vec![0; body_length];
    reader.read_exact(&mut body)?;

    // `GET /api/v1/namespaces/test/configmaps?limit=1 HTTP/1.1`
    let mut words = first_line.split(' ');
    let method = words.next().unwrap_or_default();
    let target = words.next().unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    Ok(Some(Request {
        method: method.to_owned(),
        path: path.to_owned(),
        query: query.to_owned(),
        // A GET has no body.
        body: serde_json::from_slice(&body).unwrap_or_default(),
    }))
}

fn answer(request: &Request, objects: &mut Objects) -> Answer {
    // An object has a path such as `/apis/batch/v1/namespaces/test/jobs/part`.
    let kind = request.path.rsplit('/').nth(1).unwrap_or_default();
    match request.method.as_str() {
        "GET" if request.path == "/apis/batch/v1" => {
            let jobs = json!({"name": "jobs", "singularName": "job", "kind": "Job", "namespaced": true, "verbs": []});
            let body = json!({"groupVersion": "batch/v1", "resources": [jobs]});
            Answer { code: 200, body }
        }
        "GET" if request.path == "/api/v1" => {
            let maps = json!({"name": "configmaps", "singularName": "configmap", "kind": "ConfigMap", "namespaced": true, "verbs": []});
            Answer { code: 200, body: json!({"groupVersion": "v1", "resources": [maps]}) }
        }
        "GET" if request.path == "/api/v1/nodes" => {
            let Some(architectures) = objects.nodes else {
                return refusal(403);
            };
            // The query has the label `kubernetes.io/arch=arm64`, with other characters for `/` and `=`.
            let asked_for = |architecture: &&&str| request.query.contains(**architecture);
            let metadata = json!({"metadata": {"name": "a"}});
            let nodes = architectures.iter().filter(asked_for).map(|_| &metadata);
            let body = json!({"metadata": {}, "items": nodes.into_iter().collect::<Vec<_>>()});
            Answer { code: 200, body }
        }
        // The scheduler may not read RoleBindings here. As there is a service account, it assumes that an administrator
        // has given the runners their rights.
        "GET" if kind == "serviceaccounts" => {
            let name = request.path.rsplit('/').next().unwrap_or_default();
            let secret = if name == "default" { "of-default" } else { "of-runners" };
            let secrets = json!([{"name": secret}]);
            let body = json!({"metadata": {"name": name}, "imagePullSecrets": secrets});
            Answer { code: 200, body }
        }
        "GET" if kind == "jobs" => match &objects.job {
            None => refusal(404),
            // The scheduler is still creating the Job.
            Some(job) if job["spec"]["suspend"] == true => Answer { code: 200, body: job.clone() },
            // The Job is complete, and the run is to end.
            Some(_) => refusal(403),
        },
        "PATCH" if kind == "jobs" => {
            let job = match objects.job.take() {
                None => {
                    let mut new_job = request.body.clone();
                    new_job["metadata"]["uid"] = json!("1");
                    new_job
                }
                Some(mut job) => {
                    // The only change is that the Job may create its pods.
                    job["spec"]["suspend"] = request.body["spec"]["suspend"].clone();
                    job
                }
            };
            objects.job = Some(job.clone());
            Answer { code: 200, body: job }
        }
        "DELETE" if kind == "jobs" => {
            // The Job owns all of them.
            objects.secrets.clear();
            let job = objects.job.take();
            job.map_or(refusal(404), |body| Answer { code: 200, body })
        }
        "POST" if request.path.ends_with("/selfsubjectaccessreviews") => {
            let mut review = request.body.clone();
            review["status"] = json!({"allowed": !objects.forbids_secrets});
            Answer { code: 201, body: review }
        }
        "POST" if request.path.ends_with("/jobs") && request.is_dry_run() => {
            let volumes = &request.body["spec"]["template"]["spec"]["volumes"];
            if objects.forbids_secret_volumes && volumes.to_string().contains(r#""secret":"#) {
                return refusal_because(422, "the policy denied the request");
            }
            if objects.job.is_some() {
                return refusal(409);
            }
            Answer { code: 201, body: request.body.clone() }
        }
        "POST" if request.path.ends_with("/secrets") => create_secret(request, objects),
        "POST" if request.path.ends_with("/configmaps") => {
            let name = &request.body["metadata"]["name"];
            let mut maps = objects.config_maps.iter();
            if maps.any(|map| map["metadata"]["name"] == *name) {
                return refusal(409);
            }
            objects.config_maps.push(request.body.clone());
            Answer { code: 201, body: request.body.clone() }
        }
        _ => refusal(403),
    }
}

fn create_secret(request: &Request, objects: &mut Objects) -> Answer {
    if objects.forbids_secrets {
        return refusal_because(403, r#"User "test" cannot create resource "secrets""#);
    }
    let used = objects.secrets.len();
    if objects.max_secrets == Some(used) {
        let message = format!(
            "exceeded quota: few, requested: secrets=1, used: secrets={used}, limited: secrets={used}"
        );
        return refusal_because(403, &message);
    }
    let name = &request.body["metadata"]["name"];
    let mut secrets = objects.secrets.iter();
    if secrets.any(|secret| secret["metadata"]["name"] == *name) {
        return refusal(409);
    }
    if !request.is_dry_run() {
        objects.secrets.push(request.body.clone());
    }
    Answer { code: 201, body: request.body.clone() }
}

fn refusal(code: u16) -> Answer {
    refusal_because(code, &format!("the API server of this test answers {code}"))
}

fn refusal_because(code: u16, message: &str) -> Answer {
    let reason = match code {
        403 => "Forbidden",
        404 => "NotFound",
        409 => "AlreadyExists",
        422 => "Invalid",
        429 => "TooManyRequests",
        _ => "ServiceUnavailable",
    };
    let body = json!({"kind": "Status", "status": "Failure", "message": message, "reason": reason, "code": code});
    Answer { code, body }
}
