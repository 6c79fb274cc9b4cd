# Six k6 runners. Each warms the target up at a quarter of the load (z-warmup), then makes all of it (main), if the script reads
# LOAD, as examples/checkout.js does. What a Job needs for tminus is marked.
#
# A Job for `tminus start` needs:
#
# - an image with the agent inside, and no `command:`, unless that begins with `tminus-agent, --`;
# - the service account tminus-agent;
# - TMINUS_RUN in each container that runs k6, from the pod's label batch.kubernetes.io/controller-uid, and a
#   TMINUS_STAGE of your choice in each such init container;
# - `completionMode: Indexed` and `backoffLimitPerIndex: 0`, or one failure ends all pods;
# - the restartPolicy Never, because restarts do not repeat the test, but count towards backoffLimit;
# - a podFailurePolicy that ignores DisruptionTarget, to replace evicted pods;
# - a termination grace period above the agent's --grace of 20 s, for teardown().
#
# Write the address of your image in place of tminus-k6:1, such as registry.example.com/tminus-agent:VERSION.
#
#   kubectl -n load-test create configmap load-test-script --from-file script.js
#   kubectl -n load-test delete job load-test --ignore-not-found
#   kubectl apply -f job.yaml
#   tminus start --job load-test -n load-test --wait
apiVersion: batch/v1
kind: Job
metadata: {name: load-test, namespace: load-test}
spec:
  parallelism: 6
  completions: 6
  completionMode: Indexed
  backoffLimitPerIndex: 0 # a runner that fails is not run again, and the others go on
  podFailurePolicy: # but one that was evicted is replaced
    rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget, status: 'True'}]}]
  template:
    metadata:
      annotations: # so that no autoscaler moves a runner while it waits or runs
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
        karpenter.sh/do-not-disrupt: "true"
    spec:
      serviceAccountName: tminus-agent # tminus
      restartPolicy: Never
      enableServiceLinks: false # or k6 copies the variables of all Services for each VU, which delays its first request
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      volumes: [{name: script, configMap: {name: load-test-script}}]
      initContainers:
        - name: z-warmup
          image: tminus-k6:1 # tminus: k6 with tminus-agent as its entrypoint
          args: [run, /scripts/script.js]
          env:
            - {name: TMINUS_STAGE, value: warmup} # tminus
            - name: TMINUS_RUN # tminus
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']"}}
            - {name: LOAD, value: "0.25"}
            - {name: TARGET, value: "http://target"}
          volumeMounts: [{name: script, mountPath: /scripts}]
          resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 1Gi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      containers:
        - name: main
          image: tminus-k6:1 # tminus
          args: [run, /scripts/script.js]
          env:
            - name: TMINUS_RUN # tminus
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']"}}
            - {name: LOAD, value: "1"}
            - {name: TARGET, value: "http://target"}
          volumeMounts: [{name: script, mountPath: /scripts}]
          resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 1Gi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
