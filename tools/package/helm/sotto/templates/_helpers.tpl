{{/* At most 40 characters, because this is also the default name of the sotto cluster. */}}
{{- define "sotto.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-sotto") (contains "sotto" .Release.Name) -}}
{{- $name | replace "." "-" | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{/* Takes the root context and a component: issuer, member or bootstrap. */}}
{{- define "sotto.labels" -}}
app.kubernetes.io/name: sotto
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "sotto.service" -}}
{{ include "sotto.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* One DNS name for each issuer, separated by commas. */}}
{{- define "sotto.issuers" -}}
{{- range $i := until (int .Values.issuers.replicas) -}}
{{ if $i }},{{ end }}{{ include "sotto.name" $ }}-{{ $i }}.{{ include "sotto.service" $ }}
{{- end -}}
{{- end }}

{{/* Takes the root context and a role: issuer or member. */}}
{{- define "sotto.secretVolume" -}}
{{- $root := first . -}}
{{- $own := (get $root.Values (print (last .) "s")).existingSecret -}}
- name: {{ last . }}-secret
  secret:
    secretName: {{ $own | default (print (include "sotto.name" $root) "-" (last .)) }}
    defaultMode: 0440
{{- end }}

{{/* Takes the root context and the values of the issuers or the members. */}}
{{- define "sotto.pod" -}}
{{- $root := first . -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson $root.Values.podSecurityContext }}
imagePullSecrets: {{ toJson $root.Values.imagePullSecrets }}
nodeSelector: {{ toJson (last .).nodeSelector }}
tolerations: {{ toJson (last .).tolerations }}
{{- end }}

{{/* Takes the same arguments as sotto.pod. */}}
{{- define "sotto.container" -}}
{{- $root := first . -}}
name: sotto
image: {{ $root.Values.image.repository }}:{{ $root.Values.image.tag | default $root.Chart.AppVersion }}
imagePullPolicy: {{ $root.Values.image.pullPolicy }}
securityContext: {{ toJson $root.Values.securityContext }}
resources: {{ toJson (last .).resources }}
{{- end }}

{{/* Takes the path of the readiness probe. */}}
{{- define "sotto.portsAndProbes" -}}
ports:
  - {name: gossip-tcp, containerPort: 7950, protocol: TCP}
  - {name: gossip-udp, containerPort: 7950, protocol: UDP}
  - {name: metrics, containerPort: 7951}
# A pod may wait for an issuer indefinitely, and a restart would not help it.
startupProbe:
  httpGet: {path: /livez, port: metrics}
  periodSeconds: 2
  failureThreshold: 1000000
livenessProbe:
  httpGet: {path: /livez, port: metrics}
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: {{ . }}, port: metrics}
  periodSeconds: 3
  timeoutSeconds: 3
{{- end }}

{{/* The settings as variables. Takes nested maps as well, which `--set settings.a.b=c` creates. */}}
{{- define "sotto.variables" -}}
{{- $prefix := first . -}}
{{- range $key, $value := last . }}
{{- $name := print $prefix ($key | replace "." "__" | upper) }}
{{- if kindIs "map" $value }}
{{- include "sotto.variables" (list (print $name "__") $value) }}
{{- else if kindIs "float64" $value }}
{{ $name }}: {{ int64 $value | quote }}
{{- else }}
{{ $name }}: {{ ternary (join "," $value) $value (kindIs "slice" $value) | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- define "sotto.env" -}}
{{- $given := include "sotto.variables" (list "SOTTO_" .Values.settings) | fromYaml -}}
- {name: SOTTO_CLUSTER, value: {{ .Values.cluster | default (include "sotto.name" .) | quote }}}
{{- range $name, $value := merge $given (dict "SOTTO_HTTP__BIND" "0.0.0.0:7951") }}
- {name: {{ $name }}, value: {{ quote $value }}}
{{- end }}
{{- end }}
