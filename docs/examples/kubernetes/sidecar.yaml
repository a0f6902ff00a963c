# An application whose pods are sotto members. It registers a service and takes a lock as an
# ordinary user. It expects `helm install sotto` in its namespace, and lock voters:
#
#   kubectl exec sotto-0 -- sotto lock voters set sotto-0 sotto-1 sotto-2
#
# See docs/kubernetes.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: app-sotto
data:
  # Drop-in files can declare services and handlers.
  app.toml: |
    [[service]]
    name = "app-metrics"
    port = 7951
    check = { http = "/readyz" }
---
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
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532  # the image's group sotto-app, which every container of the pod gets
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: sotto
          image: sotto:0.10.0
          restartPolicy: Always  # a sidecar starts before the application and stops after it
          securityContext: &restricted
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: SOTTO_NAME, value: $(POD).$(NAMESPACE)}
            - {name: SOTTO_ISSUERS, value: sotto}  # the chart's Service
            - {name: SOTTO_MEMBER_SECRET_FILE, value: /etc/sotto/member/secret}
            - {name: SOTTO_NODE__TAGS, value: role=app}
            - {name: SOTTO_ADMIN__APP_SOCKET, value: /run/sotto/api/app.sock}
            - {name: SOTTO_HTTP__BIND, value: "[::]:7951"}
          # The application starts when the node has joined.
          startupProbe:
            httpGet: {path: /readyz, port: 7951}
            periodSeconds: 2
            failureThreshold: 1000000
          volumeMounts:
            - {name: state, mountPath: /var/lib/sotto}
            - {name: socket, mountPath: /run/sotto}
            - {name: member-secret, mountPath: /etc/sotto/member, readOnly: true}
            - {name: config, mountPath: /etc/sotto/conf.d, readOnly: true}
        # Your application can do this itself, through the API.
        - name: register
          image: sotto:0.10.0
          command: [sotto, services, add, app, "8080"]
          securityContext: &application
            <<: *restricted
            runAsUser: 1000
            runAsGroup: 1000
          env: &target
            - {name: SOTTO_TARGET, value: "unix:/run/sotto/api/app.sock"}
          volumeMounts: &socket
            - {name: socket, mountPath: /run/sotto}
      containers:
        # Replace this with your application. Here, the pod that holds the lock prints events.
        - name: app
          image: sotto:0.10.0
          command: [sotto, lock, app-leader, --, sotto, events, --follow]
          securityContext: *application
          env: *target
          volumeMounts: *socket
      volumes:
        - {name: config, configMap: {name: app-sotto}}
        - {name: state, emptyDir: {medium: Memory}}
        - {name: socket, emptyDir: {medium: Memory}}
        - name: member-secret
          secret: {secretName: sotto-member, defaultMode: 0440}
