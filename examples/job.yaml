# A load test of three runners, for `tminus run -f job.yaml`. It is a plain Job: change image, script, size and
# TARGET. examples/target.yaml is something to try it on.
apiVersion: v1
kind: ConfigMap
metadata: {name: load-test-script}
data:
  script.js: |
    import http from 'k6/http';
    import { check, sleep } from 'k6';

    export const options = {
      vus: 10,
      duration: '30s',
      thresholds: { http_req_duration: ['p(95)<500'], checks: ['rate>0.99'] },
    };

    export default function () {
      const response = http.get(__ENV.TARGET);
      check(response, { 'is answered': (r) => r.status === 200 });
      sleep(0.1);
    }
---
apiVersion: batch/v1
kind: Job
metadata: {name: load-test}
spec:
  parallelism: 3
  completions: 3
  completionMode: Indexed
  backoffLimitPerIndex: 0 # a runner that fails is not run again, and the others go on
  template:
    metadata:
      annotations: # so that no autoscaler moves a runner during the test
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
        karpenter.sh/do-not-disrupt: "true"
    spec:
      restartPolicy: Never
      enableServiceLinks: false # or k6 copies the variables of all Services for each VU, which delays its first request
      nodeSelector: {kubernetes.io/os: linux}
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      volumes: [{name: script, configMap: {name: load-test-script}}]
      containers:
        - name: k6
          image: grafana/k6:2.4.0
          args: [run, /scripts/script.js]
          env: [{name: TARGET, value: "http://target"}]
          volumeMounts: [{name: script, mountPath: /scripts}]
          resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 1Gi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
