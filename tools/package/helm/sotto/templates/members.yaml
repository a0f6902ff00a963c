{{- $labels := include "sotto.labels" (list . "member") }}
apiVersion: apps/v1
kind: {{ .Values.members.kind }}
metadata:
  name: {{ include "sotto.name" . }}-member
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  {{- if eq .Values.members.kind "Deployment" }}
  replicas: {{ .Values.members.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{ include "sotto.mergeLabels" (list $labels .Values.members.podLabels) }}
      annotations: {{ include "sotto.annotations" (list . .Values.members) }}
    spec:
      {{- include "sotto.pod" (list . .Values.members) | nindent 6 }}
      affinity: {{ toJson .Values.members.affinity }}
      containers:
        - {{ include "sotto.container" (list . .Values.members) | indent 10 | trim }}
          {{- include "sotto.portsAndProbes" (list $ "/readyz") | nindent 10 }}
          env:
            {{- include "sotto.env" (list . .Values.members) | nindent 12 }}
            - {name: SOTTO_ISSUERS, value: {{ include "sotto.service" . | quote }}}
            - {name: SOTTO_MEMBER_SECRET_FILE, value: /etc/sotto/member/secret}
            {{- if eq .Values.members.kind "DaemonSet" }}
            - {name: SOTTO_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- end }}
          volumeMounts:
            - {name: state, mountPath: /var/lib/sotto}
            - {name: member-secret, mountPath: /etc/sotto/member, readOnly: true}
            {{- if .Values.members.config }}
            - {name: sotto-config, mountPath: /etc/sotto/conf.d, readOnly: true}
            {{- end }}
            {{- range .Values.members.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: state, emptyDir: {medium: Memory}}
        {{- include "sotto.secretVolume" (list . "member") | nindent 8 }}
        {{- if .Values.members.config }}
        - {name: sotto-config, configMap: {name: {{ include "sotto.name" . }}-member}}
        {{- end }}
        {{- range .Values.members.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
