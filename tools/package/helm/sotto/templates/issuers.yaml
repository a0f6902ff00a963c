{{- $name := include "sotto.name" . }}
{{- $labels := include "sotto.labels" (list . "issuer") }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  # An issuer becomes ready only after it has found another one.
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - {name: gossip-tcp, port: 7950, protocol: TCP}
    - {name: gossip-udp, port: 7950, protocol: UDP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.issuers.replicas }}
  # Issuer 0 may have lost its volume, and then it waits for one of the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{ include "sotto.mergeLabels" (list $labels .Values.issuers.podLabels) }}
      annotations: {{ include "sotto.annotations" (list . .Values.issuers) }}
    spec:
      {{- include "sotto.pod" (list . .Values.issuers) | nindent 6 }}
      {{- if .Values.issuers.affinity }}
      affinity: {{ toJson .Values.issuers.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- $labels | nindent 20 }}
      {{- end }}
      containers:
        - {{ include "sotto.container" (list . .Values.issuers) | indent 10 | trim }}
          {{- include "sotto.portsAndProbes" (list $ "/readyz/issuer") | nindent 10 }}
          env:
            {{- include "sotto.env" (list . .Values.issuers) | nindent 12 }}
            - {name: SOTTO_ISSUERS, value: {{ include "sotto.issuers" . | quote }}}
            - {name: SOTTO_ISSUER_SECRET_FILE, value: /etc/sotto/issuer/secret}
            - {name: SOTTO_MEMBER_SECRET_FILE, value: /etc/sotto/member/secret}
            - {name: SOTTO_FORGET_MEMBERS_AFTER, value: {{ quote .Values.members.forgetAfter }}}
            {{- with .Values.members.allow }}
            - {name: SOTTO_MEMBER_ALLOW, value: {{ join "," . | quote }}}
            {{- end }}
          volumeMounts:
            - {name: state, mountPath: /var/lib/sotto}
            - {name: issuer-secret, mountPath: /etc/sotto/issuer, readOnly: true}
            - {name: member-secret, mountPath: /etc/sotto/member, readOnly: true}
            {{- if .Values.issuers.config }}
            - {name: sotto-config, mountPath: /etc/sotto/conf.d, readOnly: true}
            {{- end }}
            {{- range .Values.issuers.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- if (.Values.issuers.webUi).enabled }}
            - {name: sotto-view, mountPath: /run/sotto-view}
        {{- /* It listens on loopback without a login, so only `kubectl port-forward` reaches it. */}}
        - name: web
          {{- omit (include "sotto.container" (list . .Values.issuers) | fromYaml) "name" | toYaml | nindent 10 }}
          command: [sotto-web]
          env:
            - {name: SOTTO_WEB_NODES, value: /run/sotto-view/api/view.sock}
            - {name: SOTTO_WEB_OPEN, value: "true"}
          volumeMounts:
            - {name: sotto-view, mountPath: /run/sotto-view}
        {{- end }}
      volumes:
        {{- if (.Values.issuers.webUi).enabled }}
        - {name: sotto-view, emptyDir: {medium: Memory}}
        {{- end }}
        {{- include "sotto.secretVolume" (list . "issuer") | nindent 8 }}
        {{- include "sotto.secretVolume" (list . "member") | nindent 8 }}
        {{- if .Values.issuers.config }}
        - {name: sotto-config, configMap: {name: {{ include "sotto.name" . }}-issuer}}
        {{- end }}
        {{- range .Values.issuers.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.issuers.storage.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.issuers.storage.size }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $labels | nindent 6 }}
