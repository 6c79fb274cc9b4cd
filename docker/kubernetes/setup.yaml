# Once for a new namespace with load tests: who may do what there.
#
#   kubectl apply -f setup.yaml
#
# `tminus setup -n NAME` prints the same for any namespace, and leaves one that exists as it is.
#
# Whoever may create Jobs may run any image. With this label, no pod can be privileged, or take over its node.
apiVersion: v1
kind: Namespace
metadata:
  name: load-test
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
# The runners may create Leases. There is room for two load tests of 100 runners with a warm-up, which need 3 for each
# runner with its files, and for what setup() and handleSummary() return.
apiVersion: v1
kind: ResourceQuota
metadata: {name: tminus, namespace: load-test}
spec: {hard: {count/leases.coordination.k8s.io: "840"}}
---
# Nothing has to reach the pods of a load test. Other pods of the namespace, such as a target, are not concerned.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: tminus, namespace: load-test}
spec:
  podSelector:
    matchExpressions: [{key: batch.kubernetes.io/job-name, operator: Exists}]
  policyTypes: [Ingress]
---
# The runners read the start time from a ConfigMap, and write their reports to Leases.
# With `--setup once`, Leases also hold what setup() returned.
apiVersion: v1
kind: ServiceAccount
metadata: {name: tminus-agent, namespace: load-test}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: tminus-agent, namespace: load-test}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [get, list, watch]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: tminus-agent, namespace: load-test}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tminus-agent}
subjects: [{kind: ServiceAccount, name: tminus-agent, namespace: load-test}]
---
# The pipeline publishes the start time, and watches the runners.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: tminus-scheduler, namespace: load-test}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [get, list, watch, create, update]}
  - {apiGroups: [""], resources: [pods, events], verbs: [list, watch]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [list, watch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [get, list, watch]}
  # To see whether the runners have their rights.
  - {apiGroups: [rbac.authorization.k8s.io], resources: [roles, rolebindings], verbs: [get]}
---
# Only `tminus run` needs these, which creates the Job.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: tminus-scheduler-run, namespace: load-test}
rules:
  - {apiGroups: [batch], resources: [jobs], verbs: [create, patch, delete]}
  - {apiGroups: [""], resources: [configmaps], verbs: [patch, delete]}
  # For a script's files, and the values of -e. Add no `patch`, which returns a Secret's content.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  # The pods get the pull secrets of these accounts.
  - {apiGroups: [""], resources: [serviceaccounts], resourceNames: [default, tminus-agent], verbs: [get]}
---
# The pipeline's account has a namespace of its own. A pod can use any account, and read any token, of its own namespace,
# and there can be no pods in this one.
apiVersion: v1
kind: Namespace
metadata:
  name: load-test-pipeline
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: tminus, namespace: load-test-pipeline}
spec: {hard: {pods: "0"}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: tminus-scheduler, namespace: load-test-pipeline}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: tminus-pipeline, namespace: load-test}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tminus-scheduler}
subjects: [{kind: ServiceAccount, name: tminus-scheduler, namespace: load-test-pipeline}]
---
# Where something else than `tminus run` creates the Job, leave this out.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: tminus-pipeline-run, namespace: load-test}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tminus-scheduler-run}
subjects: [{kind: ServiceAccount, name: tminus-scheduler, namespace: load-test-pipeline}]
