apiVersion: batch/v1
kind: Job
metadata: {name: short}
spec:
  ttlSecondsAfterFinished: 1
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: k6
          image: grafana/k6:2.2.0
          args: [run, /s/test.js]
          volumeMounts: [{name: s, mountPath: /s}]
      volumes: [{name: s, configMap: {name: script}}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: long}
spec:
  ttlSecondsAfterFinished: 1
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: k6
          image: grafana/k6:2.2.0
          args: [run, --min-iteration-duration, 25s, /s/test.js]
          volumeMounts: [{name: s, mountPath: /s}]
      volumes: [{name: s, configMap: {name: script}}]
