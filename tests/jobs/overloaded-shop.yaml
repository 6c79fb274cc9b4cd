# A target with a CPU limit. /cgi-bin/work takes some milliseconds of CPU, and /cgi-bin/leak makes it run out of memory.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart, namespace: shop}
spec:
  selector: {matchLabels: {app: cart}}
  template:
    metadata: {labels: {app: cart}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: server
          image: busybox:1
          resources: {limits: {cpu: 100m, memory: 32Mi}}
          command:
            - sh
            - -c
            - |
              mkdir /tmp/cgi-bin && cd /tmp/cgi-bin
              cat >work <<'END'
              #!/bin/sh
              i=0; while [ $i -lt 3000 ]; do i=$((i + 1)); done
              printf 'Content-Type: text/plain\r\n\r\nok'
              END
              cat >leak <<'END'
              #!/bin/sh
              printf 'Content-Type: text/plain\r\n\r\nok'
              echo >/tmp/leak
              END
              echo ok >/tmp/index.html
              chmod +x work leak
              mkfifo /tmp/leak
              httpd -p 8080 -h /tmp
              cat /tmp/leak
              exec tail /dev/zero
