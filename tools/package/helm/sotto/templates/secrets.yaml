{{- /* A secret is generated once. Upgrades and later installs read it back. */}}
{{- range $role := list "issuer" "member" }}
{{- if not (get $.Values (print $role "s")).existingSecret }}
{{- $name := print (include "sotto.name" $) "-" $role }}
{{- $stored := lookup "v1" "Secret" $.Release.Namespace $name | dig "data" "secret" "" }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "sotto.labels" (list $ $role) | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep  # like the issuers' volumes
data:
  secret: {{ $stored | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
{{- end }}
