# An application whose pods are sotto members. It expects `helm install sotto` in its namespace.
# See docs/kubernetes.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
spec:
  replicas: 2
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels: {app: app}
    spec:
      # Both containers run as one user, so the application may use the admin socket.
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: sotto
          image: sotto:0.3.0
          restartPolicy: Always  # a sidecar starts before the application and stops after it
          securityContext: &restricted
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - {name: SOTTO_ISSUERS, value: sotto}  # the chart's Service
            - {name: SOTTO_MEMBER_SECRET_FILE, value: /etc/sotto/member/secret}
            - {name: SOTTO_NODE__TAGS, value: role=app}
            - {name: SOTTO_ADMIN__SOCKET, value: /run/sotto/api/admin.sock}
            - {name: SOTTO_HTTP__BIND, value: "0.0.0.0:7951"}
          # The application starts when the node has joined.
          startupProbe:
            httpGet: {path: /readyz, port: 7951}
            periodSeconds: 2
            failureThreshold: 1000000
          volumeMounts:
            - {name: state, mountPath: /var/lib/sotto}
            - {name: socket, mountPath: /run/sotto}
            - {name: member-secret, mountPath: /etc/sotto/member, readOnly: true}
      containers:
        # Replace this with your application. This one prints the members' events.
        - name: app
          image: sotto:0.3.0
          command: [sotto, events, --follow]
          securityContext: *restricted
          env:
            - {name: SOTTO_TARGET, value: "unix:/run/sotto/api/admin.sock"}
          volumeMounts:
            - {name: socket, mountPath: /run/sotto}
      volumes:
        - {name: state, emptyDir: {medium: Memory}}
        - {name: socket, emptyDir: {medium: Memory}}
        - name: member-secret
          secret: {secretName: sotto-member, defaultMode: 0440}
