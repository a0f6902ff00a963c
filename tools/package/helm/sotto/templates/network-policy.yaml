{{- if (.Values.networkPolicy).enabled }}
{{- $labels := include "sotto.releaseLabels" . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "sotto.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- $labels | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7950, protocol: TCP}, {port: 7950, protocol: UDP}]
      from:
        - podSelector:
            matchLabels: {{- $labels | nindent 14 }}
        {{- range .Values.networkPolicy.gossipFrom }}
        - {{ toJson . }}
        {{- end }}
    {{- /* A rule with an empty `from` would admit every source. */}}
    {{- with .Values.networkPolicy.metricsFrom }}
    - ports: [{port: 7951, protocol: TCP}]
      from: {{ toJson . }}
    {{- end }}
{{- end }}
