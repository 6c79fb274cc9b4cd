apiVersion: batch/v1
kind: Job
metadata: {name: steps-after-k6}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: k6
          image: grafana/k6:2.2.0
          command: [/bin/sh, -c]
          # A warm-up writes no summary, so `grep` would fail after it.
          args: ["k6 version && X=set k6 run --summary-export /tmp/s.json /s/test.js && grep -c iterations /tmp/s.json"]
          volumeMounts: [{name: s, mountPath: /s}]
      volumes: [{name: s, configMap: {name: script}}]
