# For `tminus run --pod`: mounts the PersistentVolumeClaim `samples` at /samples, so that the files that k6 writes there
# outlive their pod. Create the claim first, on a volume that all pods can write to.
spec:
  volumes: [{name: samples, persistentVolumeClaim: {claimName: samples}}]
  containers: # with -f, use your container's name instead of k6
    - {name: k6, volumeMounts: [{name: samples, mountPath: /samples}]}
