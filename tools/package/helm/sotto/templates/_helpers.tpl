{{/* At most 40 characters, because this is also the default name of the sotto cluster. */}}
{{- define "sotto.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-sotto") (contains "sotto" .Release.Name) -}}
{{- $name | replace "." "-" | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{- define "sotto.releaseLabels" -}}
app.kubernetes.io/name: sotto
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes the chart's labels as text, and the user's. The chart's win, because selectors use them. */}}
{{- define "sotto.mergeLabels" -}}
{{ merge (first . | fromYaml) (last . | default dict) | toJson }}
{{- end }}

{{/* Takes the root context and a component: issuer, member or bootstrap. */}}
{{- define "sotto.labels" -}}
{{ include "sotto.releaseLabels" (first .) }}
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

{{/* Takes the root and the path of the readiness probe. */}}
{{- define "sotto.portsAndProbes" -}}
{{- $settings := include "sotto.flatten" (list "" (first .).Values.settings) | fromYaml -}}
{{- $scheme := empty (get $settings "http.tls.cert") | ternary "" ", scheme: HTTPS" -}}
ports:
  - {name: gossip-tcp, containerPort: 7950, protocol: TCP}
  - {name: gossip-udp, containerPort: 7950, protocol: UDP}
  - {name: metrics, containerPort: 7951}
# A pod may wait for an issuer indefinitely, and a restart would not help it.
startupProbe:
  httpGet: {path: /livez, port: metrics{{ $scheme }} }
  periodSeconds: 2
  failureThreshold: 1000000
livenessProbe:
  httpGet: {path: /livez, port: metrics{{ $scheme }} }
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: {{ last . }}, port: metrics{{ $scheme }} }
  periodSeconds: 3
  timeoutSeconds: 3
{{- end }}

{{/* Takes a prefix and nested settings. Returns a flat map from dotted names to strings. */}}
{{- define "sotto.flatten" -}}
{{- $prefix := first . -}}
{{- range $key, $value := last . }}
{{- $name := print $prefix $key }}
{{- if kindIs "map" $value }}
{{- include "sotto.flatten" (list (print $name ".") $value) }}
{{- else if kindIs "float64" $value }}
{{ quote $name }}: {{ ternary (int64 $value) $value (eq (floor $value) $value) | quote }}
{{- else if not (kindIs "invalid" $value) }}
{{ quote $name }}: {{ ternary (join "," $value) $value (kindIs "slice" $value) | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the same arguments as sotto.pod. extraEnv is first, so that a setting can use $(NAME). */}}
{{- define "sotto.env" -}}
{{- $root := first . -}}
{{- $variables := dict "SOTTO_HTTP__BIND" "[::]:7951" -}}
{{- if ((last .).webUi).enabled }}
  {{- $_ := set $variables "SOTTO_ADMIN__VIEW_SOCKET" "/run/sotto-view/api/view.sock" }}
{{- end }}
{{- range $key, $value := include "sotto.flatten" (list "" $root.Values.settings) | fromYaml }}
  {{- if regexMatch "^(service|handler)([.]|$)" $key }}
    {{- fail (print "settings: " $key " cannot be set here, because it needs a configuration file: use issuers.config or members.config") }}
  {{- else if hasPrefix "node.tags." $key }}
    {{- if contains "," $value }}
      {{- fail (print "settings: " $key " cannot contain a comma, because commas separate the tags") }}
    {{- end }}
    {{- $tags := list $variables.SOTTO_NODE__TAGS (print (trimPrefix "node.tags." $key) "=" $value) }}
    {{- $_ := set $variables "SOTTO_NODE__TAGS" (compact $tags | join ",") }}
  {{- else if or $value (ne $key "http.bind") }}
    {{- $_ := set $variables (print "SOTTO_" ($key | replace "." "__" | upper)) $value }}
  {{- end }}
{{- end -}}
- {name: SOTTO_CLUSTER, value: {{ $root.Values.cluster | default (include "sotto.name" $root) | quote }}}
{{- range (last .).extraEnv }}
{{- $_ := unset $variables .name }}
- {{ toJson . }}
{{- end }}
{{- range $name, $value := $variables }}
- {name: {{ $name }}, value: {{ quote $value }}}
{{- end }}
{{- end }}

{{/* Takes the same arguments as sotto.pod. A change of the drop-in file restarts the pods. */}}
{{- define "sotto.annotations" -}}
{{- $own := (last .).podAnnotations | default dict -}}
{{- with (last .).config }}
{{- $own = merge (dict "checksum/config" (sha256sum .)) $own }}
{{- end -}}
{{ toJson $own }}
{{- end }}
