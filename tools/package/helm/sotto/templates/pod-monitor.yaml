{{- if (.Values.podMonitor).enabled }}
{{- $labels := include "sotto.releaseLabels" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "sotto.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "sotto.mergeLabels" (list $labels .Values.podMonitor.labels) }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      {{- with .Values.podMonitor.interval }}
      interval: {{ quote . }}
      {{- end }}
{{- end }}
