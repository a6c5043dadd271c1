# Static pod for the VIP of a kubeadm control plane. Set the image, and copy this file to
# /etc/kubernetes/manifests/ on each control-plane node. See docs/install.md.
apiVersion: v1
kind: Pod
metadata:
  name: keepalived
  namespace: kube-system
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  containers:
    - name: keepalived
      image: localhost/quorate-keepalived:latest
      imagePullPolicy: IfNotPresent
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities:
          drop: [ALL]
          add: [NET_ADMIN, NET_RAW, NET_BROADCAST]
      volumeMounts:
        - {name: config, mountPath: /etc/keepalived, readOnly: true}
        - {name: run, mountPath: /run}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - name: config
      hostPath: {path: /etc/keepalived, type: Directory}
    - name: run
      emptyDir: {medium: Memory}
    - name: tmp
      emptyDir: {medium: Memory}
