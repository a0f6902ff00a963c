{{- /*
Only this Job makes an issuer create a cluster, and Kubernetes never repeats a finished Job.
An upgrade renders it only if its predecessor has not finished, for example with a wrong image.
A rollback creates the Job again from the stored manifest, so the Job expires after one hour.
The deadline is in a ConfigMap, because a second apply must not change the Job's immutable template.
It is not a hook, because `helm install --wait` runs hooks after the pods are ready.
*/}}
{{- $name := print (include "sotto.name" .) "-bootstrap-" }}
{{- $is_due := .Release.IsInstall }}
{{- range (lookup "batch/v1" "Job" .Release.Namespace "").items }}
{{- if and (regexMatch (print "^" $name "[0-9]+$") .metadata.name) (not (dig "status" "succeeded" 0 .)) }}
{{- $is_due = true }}
{{- end }}
{{- end }}
{{- if and .Values.bootstrap $is_due }}
{{- $labels := include "sotto.labels" (list . "bootstrap") }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}{{ .Release.Revision }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
data:
  not-after: {{ .Values.bootstrapNotAfter | default (add (now | unixEpoch) 3600) | int64 | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}{{ .Release.Revision }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
spec:
  backoffLimit: 1000
  template:
    metadata:
      labels: {{ include "sotto.mergeLabels" (list $labels .Values.issuers.podLabels) }}
    spec:
      {{- include "sotto.pod" (list . .Values.issuers) | nindent 6 }}
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 1
      containers:
        - {{ include "sotto.container" (list . .Values.issuers) | indent 10 | trim }}
          command: [sotto, bootstrap, --not-after, "$(NOT_AFTER)"]
          env:
            - name: NOT_AFTER
              valueFrom:
                configMapKeyRef: {name: {{ $name }}{{ .Release.Revision }}, key: not-after}
            - {name: SOTTO_ISSUERS, value: {{ include "sotto.issuers" . | quote }}}
            - {name: SOTTO_ISSUER_SECRET_FILE, value: /etc/sotto/issuer/secret}
          volumeMounts:
            - {name: issuer-secret, mountPath: /etc/sotto/issuer, readOnly: true}
      volumes:
        {{- include "sotto.secretVolume" (list . "issuer") | nindent 8 }}
{{- end }}
