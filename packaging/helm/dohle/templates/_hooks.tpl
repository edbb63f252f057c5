{{/* The metadata of a hook. Takes root, name, when (pre or post) and weight. */}}
{{- define "dohle.hookMetadata" -}}
metadata:
  name: {{ include "dohle.name" .root }}-{{ .name }}
  {{- include "dohle.metadata" .root | nindent 2 }}
  annotations:
    helm.sh/hook: {{ .when }}-upgrade,{{ .when }}-rollback
    helm.sh/hook-weight: {{ quote .weight }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
{{- end }}

{{/* A job, up to the command of its container. It also takes account, and deadline in seconds. */}}
{{- define "dohle.job" -}}
{{- $hooks := .root.Values.hooks | default dict -}}
apiVersion: batch/v1
kind: Job
{{ include "dohle.hookMetadata" . }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ .deadline }}
  template:
    metadata:
      # Not the nodes' labels, which the Services and the disruption budget select.
      labels:
        app.kubernetes.io/name: dohle-{{ eq .name "check" | ternary "check" "scale-down" }}
        app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
        {{- with $hooks.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations: {{ $hooks.podAnnotations | default dict | toJson }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ quote .account }}
      {{- include "dohle.podSettings" .root | nindent 6 }}
      containers:
        - name: {{ .name }}
          {{- include "dohle.containerSettings" .root | nindent 10 }}
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { cpu: "1", memory: 512Mi }
{{- end }}
